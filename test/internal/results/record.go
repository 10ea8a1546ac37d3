package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

// testID names a test or a subtest. Test is empty for the package itself.
type testID struct{ Package, Test string }

func (id testID) String() string { return strings.TrimPrefix(id.Package, "holdfast/") + " " + id.Test }

func (id testID) compare(other testID) int { return cmp.Compare(id.String(), other.String()) }

// event is a part of the format that `go doc cmd/test2json` describes.
type event struct {
	testID
	Action  string
	Output  string
	Elapsed float64 // seconds
}

// outcome is a line of the file of outcomes.
type outcome struct {
	testID
	Action  string // pass, fail or skip
	Seconds float64
	Message string `json:",omitempty"` // of a skip
}

var (
	progressLine = regexp.MustCompile(`^(=== [A-Z]+|--- (PASS|FAIL|SKIP):) `)
	logLine      = regexp.MustCompile(`(?m)^    \S+\.go:\d+: (.*)`)
)

// record prints the events' output without the logs of the tests that have passed, and appends the outcomes to a file.
func record(events io.Reader, out io.Writer, path string) error {
	// Several jobs append at once. Each line takes one write, so their lines do not mix.
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer file.Close()
	r := recorder{out: out, outcomes: json.NewEncoder(file), logs: map[testID][]byte{}}
	defer r.printUnfinished()
	for decoder := json.NewDecoder(events); ; {
		var e event
		err := decoder.Decode(&e)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the events of the tests: %w", err)
		}
		if err := r.handle(e); err != nil {
			return err
		}
	}
}

// recorder holds back the log of each test until its outcome is known.
type recorder struct {
	out      io.Writer
	outcomes *json.Encoder
	logs     map[testID][]byte
}

func (r *recorder) handle(e event) error {
	log := r.logs[e.testID]
	continuesLog := len(log) > 0 && log[len(log)-1] != '\n' // a long line takes several events
	switch {
	case e.Test == "":
		fmt.Fprint(r.out, e.Output)
	case e.Action == "pass", e.Action == "fail", e.Action == "skip":
		return r.finish(e)
	case continuesLog, strings.HasPrefix(e.Output, "    "):
		r.logs[e.testID] = append(log, e.Output...)
	case !progressLine.MatchString(e.Output):
		// The process has printed this itself. Go ascribes it to the latest test, which may not be its source.
		fmt.Fprint(r.out, e.Output)
	}
	return nil
}

func (r *recorder) finish(e event) error {
	log := r.logs[e.testID]
	delete(r.logs, e.testID)
	result := outcome{testID: e.testID, Action: e.Action, Seconds: e.Elapsed}
	switch e.Action {
	case "fail":
		fmt.Fprintf(r.out, "--- FAIL: %s (%.2fs)\n%s", e.Test, e.Elapsed, log)
	case "skip":
		// Go does not say which entry of the log is the message of the skip.
		var entries []string
		for _, match := range logLine.FindAllSubmatch(log, -1) {
			entries = append(entries, string(match[1]))
		}
		result.Message = strings.Join(entries, "; ")
	}
	return r.outcomes.Encode(result)
}

// printUnfinished prints the logs of the tests that a panic or a timeout has cut short.
func (r *recorder) printUnfinished() {
	for _, id := range slices.SortedFunc(maps.Keys(r.logs), testID.compare) {
		fmt.Fprintf(r.out, "--- UNFINISHED: %s\n%s", id.Test, r.logs[id])
	}
}
