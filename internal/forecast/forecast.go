// Package forecast reads the output of `holdfast definitions --diff`, which says what a configuration would do to
// a cluster. `check` and `deploy` act on that text, because the nodes of release 0.5 have no other form of it.
// So its beginnings of lines are an interface between releases.
package forecast

import (
	"slices"
	"strings"
)

// Report sorts the entries of the text. An entry is a line with the indented lines below it.
type Report struct {
	Pending   []string // objects that the cluster would create or update
	Refused   []string // definitions that the cluster would not apply
	Lowering  []string // those of Refused that only lack allow_shrink
	Differing []string // objects that differ from their definitions for a reason outside the files
	Removing  []string // updates that remove messages; release 0.5 does not report them
	Hidden    []string // accounts whose streams no client could reach, also if that is so already
}

// WithoutAmounts returns an entry without its last line about the stored messages, which changes with each of them.
func WithoutAmounts(entry string) string {
	entry, _, _ = strings.Cut(entry, "\n  the stream has ")
	return entry
}

// Parse reads the text.
func Parse(text string) (r Report) {
	var entries []string
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if strings.HasPrefix(line, "  ") && len(entries) > 0 {
			entries[len(entries)-1] += "\n" + line
		} else {
			entries = append(entries, line)
		}
	}
	for _, entry := range entries {
		word, rest, _ := strings.Cut(entry, " ")
		switch {
		case word == "create", word == "update":
			r.Pending = append(r.Pending, entry)
		case word == "loss:":
			r.Removing = append(r.Removing, rest)
		case word == "warning:":
			r.Hidden = append(r.Hidden, rest)
		case word == "drift:", strings.HasSuffix(entry, " waits for the end of a restore or a migration"):
			r.Differing = append(r.Differing, entry)
		case strings.HasSuffix(entry, "or push its JWT"): // which needs a running cluster, so it must not stop a deployment
			r.Differing = append(r.Differing, entry)
		case strings.HasPrefix(entry, "the definition"):
			r.Refused = append(r.Refused, entry)
			if strings.Contains(entry, " would remove stored messages; ") {
				r.Lowering = append(r.Lowering, entry)
			}
		}
	}
	for _, entry := range r.Pending {
		if r.staysBlocked(entry) {
			r.Refused = append(r.Refused, entry+"; change the subjects of one of the two, or delete the other stream")
		}
	}
	return r
}

// staysBlocked reports whether an object needs the subject of a stream that no update changes.
func (r *Report) staysBlocked(entry string) bool {
	_, other, overlaps := strings.Cut(entry, " overlaps the subjects of ")
	return overlaps && !slices.ContainsFunc(r.Pending, func(pending string) bool { return strings.HasPrefix(pending, "update "+other) })
}
