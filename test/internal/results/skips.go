package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"holdfast/test/tier"
)

// readOutcomes returns the outcome of each test over all stages, in the order of their names.
func readOutcomes(path string) ([]outcome, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	outcomes := map[testID]outcome{}
	for line := range strings.Lines(string(text)) {
		var next outcome
		if err := json.Unmarshal([]byte(line), &next); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		// A run outweighs each skip, and the long tier knows best why it has skipped a test.
		known, isKnown := outcomes[next.testID]
		if !isKnown || !next.isSkip() || known.isLeftToLongTier() {
			outcomes[next.testID] = next
		}
	}
	return slices.SortedFunc(maps.Values(outcomes), func(a, b outcome) int { return a.compare(b.testID) }), nil
}

func (o outcome) isSkip() bool           { return o.Action == "skip" }
func (o outcome) isLeftToLongTier() bool { return strings.Contains(o.Message, tier.LongMessage) }

// listSkips serves a run of only some stages.
func listSkips(out io.Writer, path string) error {
	outcomes, err := readOutcomes(path)
	for _, o := range outcomes {
		if o.isSkip() && !o.isLeftToLongTier() {
			fmt.Fprintf(out, "SKIPPED: %s: %s\n", o.testID, o.Message)
		}
	}
	return err
}

// checkSkips serves a run of all stages.
func checkSkips(out io.Writer, path, listPath string) error {
	outcomes, err := readOutcomes(path)
	if err != nil {
		return err
	}
	allowed, err := readAllowedSkips(listPath)
	if err != nil {
		return err
	}
	var faults []error
	for _, o := range outcomes {
		if !o.isSkip() {
			continue
		}
		fmt.Fprintf(out, "SKIPPED: %s: %s\n", o.testID, o.Message)
		if !slices.ContainsFunc(allowed, func(a allowedSkip) bool { return a.covers(o) }) {
			faults = append(faults, fmt.Errorf("no stage has run %s; let it run, or list it with its reason in %s", o.testID, listPath))
		}
	}
	for _, a := range allowed {
		if !slices.ContainsFunc(outcomes, a.names) {
			faults = append(faults, fmt.Errorf("%s lists %s, which does not exist; remove the line", listPath, a.testID))
		}
	}
	return errors.Join(faults...)
}

// allowedSkip is a line of .ci/skips, which describes the format.
type allowedSkip struct {
	testID
	reason string
}

func (a allowedSkip) names(o outcome) bool {
	return a.Package == o.Package && (a.Test == "*" || a.Test == o.Test)
}

func (a allowedSkip) covers(o outcome) bool {
	return a.names(o) && strings.Contains(o.Message, a.reason)
}

func readAllowedSkips(path string) (allowed []allowedSkip, err error) {
	text, err := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		if len(words) < 3 {
			return nil, fmt.Errorf("%s: the line %q needs a package, a test and a reason", path, strings.TrimSpace(line))
		}
		allowed = append(allowed, allowedSkip{testID{"holdfast/" + words[0], words[1]}, strings.Join(words[2:], " ")})
	}
	return allowed, err
}
