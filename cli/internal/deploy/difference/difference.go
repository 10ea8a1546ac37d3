package difference

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// Files has the content of each of a member's files, by its absolute path on the machine.
type Files map[string][]byte

// Member has the files of one member before and after a change.
type Member struct {
	Name     string
	Old, New Files
}

// Describe returns a line for each difference. A line that does not hold for all members names its members.
// Root is the path of the file that a node is started with.
func Describe(root string, members []Member) (lines []string) {
	holders := map[change][]string{}
	for _, m := range members {
		for _, c := range compare(root, m.Old, m.New) {
			holders[c] = append(holders[c], m.Name)
		}
	}
	order := func(a, b change) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.title, b.title), cmp.Compare(a.text, b.text))
	}
	for _, c := range slices.SortedFunc(maps.Keys(holders), order) {
		if len(holders[c]) < len(members) {
			c.text += " (on " + strings.Join(holders[c], ", ") + ")"
		}
		lines = append(lines, c.text)
	}
	return lines
}

// change is one line of the description.
type change struct {
	subject
	text string
}

func compare(root string, old, next Files) (changes []change) {
	before, after := readSettings(root, old), readSettings(root, next)
	if !before.malformed && !after.malformed {
		changes = compareOutlines(before.outline, after.outline)
	}
	explained := len(changes) > 0
	for name := range union(old, next) {
		from, existed := old[name]
		to, exists := next[name]
		if existed == exists && bytes.Equal(from, to) {
			continue
		}
		onlySettings := existed == before.files[name] && exists == after.files[name]
		if explained && onlySettings {
			continue
		}
		short := strings.TrimPrefix(name, path.Dir(root)+"/")
		changes = append(changes, compareFile(short, existed, exists, from, to))
	}
	return changes
}

func compareFile(name string, existed, exists bool, old, next []byte) change {
	s := subject{rankFile, "file " + name}
	from, to := describeCertificates(old), describeCertificates(next)
	if cmp.Or(from, to) != "" {
		s = subject{rankCertificate, "certificate " + name}
	}
	switch {
	case !exists:
		return change{s, "remove " + s.title}
	case !existed:
		return change{s, withDetails("add "+s.title, to)}
	case from == "" || to == "" || from == to:
		return change{s, withDetails("change "+s.title, to)}
	}
	return change{s, fmt.Sprintf("change %s: %s -> %s", s.title, from, to)}
}

func compareOutlines(old, next outline) (changes []change) {
	for s := range union(old, next) {
		from, existed := old[s]
		to, exists := next[s]
		switch {
		case !exists && next.fills(s), !existed && old.fills(s): // the lines of its keys say it
		case !exists && s.rank == rankDefinition:
			changes = append(changes, change{s, "no longer declare " + s.title + "; the cluster keeps it"})
		case !exists:
			changes = append(changes, change{s, withDetails("remove "+s.title, from[""].shown)})
		case !existed:
			changes = append(changes, change{s, withDetails("add "+s.title, to.String())})
		default:
			if details := compareKeys(from, to); details != "" {
				changes = append(changes, change{s, withDetails("change "+s.title, details)})
			}
		}
	}
	return changes
}

func compareKeys(old, next keys) string {
	var details []string
	for _, key := range slices.Sorted(maps.Keys(union(old, next))) {
		from, to := old[key], next[key]
		switch {
		case from == to:
		case from.shown == to.shown:
			details = append(details, strings.TrimSpace("another "+cmp.Or(key, "value")))
		default:
			details = append(details, strings.TrimSpace(fmt.Sprintf("%s %s -> %s", key, cmp.Or(from.shown, "not set"), cmp.Or(to.shown, "not set"))))
		}
	}
	return strings.Join(details, ", ")
}

func withDetails(text, details string) string {
	if details == "" {
		return text
	}
	return text + ": " + details
}

// union returns a map with the keys of both.
func union[M ~map[K]V, K comparable, V any](a, b M) M {
	both := M{}
	maps.Copy(both, a)
	maps.Copy(both, b)
	return both
}
