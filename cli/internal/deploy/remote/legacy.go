package remote

import (
	"context"
	"slices"
	"strings"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/internal/forecast"
	"holdfast/internal/health"
	"holdfast/internal/host/mounts/fate"
)

// The programs of release 0.6 and earlier have no `holdfast step`. This file gets the same facts from their text and
// their files. Release 0.8 can delete it, with each use of a name that begins with "old".

// oldSteps continues machine.sh.
const oldSteps = `
old_state_of() {
	if ! grep -qs '^current "true"$' "$1/current"; then
		echo other
	elif ! grep -q '^lineage "0/0*"$' "$1/current"; then
		echo data
	elif grep -q '^replaced "0/0*"$' "$1/current"; then
		echo blank
	else
		echo other
	fi
}
old_forecast() {
	monitor=$1
	shift
	stage "$@"
	run_staged definitions --diff --monitor "$monitor"
}
old_outstanding() { "$(program)" definitions --diff --monitor "$1"; }
`

// oldWayBack precedes rollback.sh.
const oldWayBack = `
old_node() {
	case $1 in
	reloads) pattern='s/^  "reloads": \([0-9]*\).*/\1/p' ;;
	reload-failed) pattern='s/^  "reload_failed":.*/true/p' ;;
	member-down) pattern='s/.*"connected": false.*/true/p' ;;
	esac
	holdfast status --json --monitor "$2" 2>/dev/null | sed -n "$pattern" | head -n 1
}
`

// oldStoreState tells what a directory holds that is not empty.
func (s *Session) oldStoreState(ctx context.Context, store string) (plan.StoreState, error) {
	output, err := s.ask(ctx, "old_state_of", store)
	return plan.StoreState(strings.TrimSpace(output)), err
}

// oldPlaces judges directories by their names alone.
func oldPlaces(dirs []string) map[string]plan.Place {
	places := map[string]plan.Place{}
	for parent, its := range map[string]fate.Fate{"/tmp": fate.Private, "/var/tmp": fate.Private, "/run": fate.InMemory, "/dev/shm": fate.InMemory} {
		for _, dir := range dirs {
			if strings.HasPrefix(dir+"/", parent+"/") {
				places[dir] = plan.Place{Fate: its, Reason: "is below " + parent + ", which the system erases"}
			}
		}
	}
	return places
}

// oldReport calls the counterpart of a function of machine.sh that prints a report.
func oldReport(call func(function string) (string, error), function string) (forecast.Report, error) {
	text, err := call("old_" + function)
	return forecast.Parse(text), err
}

// oldHidden marks the accounts that a node hides already. The status may be nil.
func oldHidden(report forecast.Report, status *plan.Status) {
	for i, e := range report.Hidden {
		subject, _, _ := strings.Cut(e.Text, ", because ")
		repeats := func(warning string) bool { return strings.HasPrefix(warning, subject+", because ") }
		if status != nil && slices.ContainsFunc(status.Warnings, repeats) {
			report.Hidden[i].Cause = forecast.Harmless
		}
	}
}

// oldProblems gives a status without problems its alarms, and its refused definitions.
func oldProblems(status *plan.Status) {
	if status == nil || status.Problems != nil {
		return
	}
	status.Problems = health.Alarms(status.Alarms, status.Shortage, "")
	for _, warning := range status.Warnings {
		if strings.HasPrefix(warning, "the definition of ") {
			status.Problems = append(status.Problems, health.Problem{Severity: health.Warning, Kind: health.Definition, Text: warning})
		}
	}
}
