package forecast

import (
	"slices"
	"strings"
)

// Parse reads the text of a node of release 0.6 or earlier. Release 0.8 can delete this file.
func Parse(text string) Report {
	r := Report{Text: text}
	for block := range strings.SplitSeq(strings.ReplaceAll(text, "\n  ", "\x00"), "\n") { // a line with the indented lines below it
		block = strings.ReplaceAll(block, "\x00", "\n  ")
		word, rest, _ := strings.Cut(block, " ")
		switch {
		case word == "create", word == "update":
			r.Pending = append(r.Pending, parsePending(block, Cause(word), rest))
		case word == "loss:":
			r.Removing = append(r.Removing, cutAmount(rest, ": the stream has "))
		case word == "warning:":
			e := cutAmount(rest, "\n  the account has ")
			if strings.HasPrefix(e.Amount, "\n  the account has 0 messages") {
				e.Cause = Harmless
			}
			r.Hidden = append(r.Hidden, e)
		case word == "drift:":
			r.Differing = append(r.Differing, Entry{Text: block, Cause: Drift})
		case strings.HasSuffix(block, " waits for the end of a restore or a migration"), strings.HasSuffix(block, "or push its JWT"):
			r.Differing = append(r.Differing, Entry{Text: block})
		case strings.HasPrefix(block, "the definition"):
			e := cutAmount(block, "\n  the stream has ")
			if strings.Contains(block, " would remove stored messages; ") {
				e.Cause = Lowering
			}
			r.Refused = append(r.Refused, e)
		}
	}
	for _, e := range r.Pending {
		_, other, overlaps := strings.Cut(e.Text, " overlaps the subjects of ")
		if overlaps && !slices.ContainsFunc(r.Pending, func(p Entry) bool { return p.Cause == Update && p.Object == other }) {
			r.Refused = append(r.Refused, e.Blocked())
		}
	}
	return r
}

func parsePending(block string, cause Cause, rest string) Entry {
	lines := strings.Split(rest, "\n  ")
	e := Entry{Text: block, Cause: cause}
	e.Object, _, _ = strings.Cut(lines[0], " in account ")
	for _, detail := range lines[1:] {
		if key, _, _ := strings.Cut(detail, ": "); !strings.Contains(key, " ") {
			e.Keys = append(e.Keys, key)
		}
	}
	return e
}

func cutAmount(block, start string) Entry {
	text, _, _ := strings.Cut(block, start)
	return Entry{Text: text, Amount: block[len(text):]}
}
