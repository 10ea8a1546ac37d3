package sitereport

import "holdfast/internal/host/printable"

// A site repeats its findings in every report, perhaps for weeks, so they must be short.
const (
	maxFindingKinds = 12
	maxKindBytes    = 24
	maxCauses       = 2
	maxCauseBytes   = 200
)

// Findings sums up a site's findings of one kind.
type Findings struct {
	Kind  string `json:"kind"`
	Count int    `json:"count"`
	// Cause is that of the oldest. Only the first kinds in the leader's report have one.
	Cause string `json:"cause,omitempty"`
	// Subjects is the number of silent subjects, for that kind.
	Subjects int `json:"subjects,omitempty"`
}

func boundFindings(all []Findings) (bounded []Findings) {
	for i, f := range all[:min(len(all), maxFindingKinds)] {
		if i >= maxCauses {
			f.Cause = ""
		}
		kind := word(f.Kind[:min(len(f.Kind), maxKindBytes)])
		bounded = append(bounded, Findings{
			Kind: kind, Count: min(max(f.Count, 1), maxCount), Cause: printable.Line(f.Cause, maxCauseBytes), Subjects: min(max(f.Subjects, 0), maxCount),
		})
	}
	return bounded
}
