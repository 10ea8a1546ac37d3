package deploy

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"holdfast/cli/internal/deploy/plan"
)

// journalLines is the length of the end of a log without a crash.
const journalLines = 10

// crashLine matches the line in which Go or systemd says why a process ends.
var crashLine = regexp.MustCompile(`^(panic: |fatal error: |holdfast\.service: (Watchdog timeout|.*OOM killer))`)

// withJournal adds the end of the node's log to an error.
func (r *rollout) withJournal(ctx context.Context, c *plan.Change, cause error) error {
	journal, err := r.machines[c.Member.Name].Journal(ctx)
	if err != nil {
		return cause
	}
	return fmt.Errorf("%w\nthe end of its log:\n%s", cause, endOf(journal))
}

// endOf begins with the last crash, because the table of several sites has room for only the first line.
func endOf(journal string) string {
	lines := strings.Split(strings.TrimSpace(journal), "\n")
	for i, line := range slices.Backward(lines) {
		if crashLine.MatchString(line) {
			return strings.Join(lines[i:], "\n")
		}
	}
	return strings.Join(lines[max(0, len(lines)-journalLines):], "\n")
}
