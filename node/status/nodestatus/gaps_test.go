package nodestatus

import (
	"strings"
	"testing"
)

func TestTheNewestGapsAreWarningsAndTheListHasAll(t *testing.T) {
	var s Status
	for seq := range uint64(5) {
		s.Gaps = append(s.Gaps, Gap{Index: seq + 1, Account: "A", Stream: "S", Peer: "O\x1b", SequenceRange: SequenceRange{seq + 1, 9}})
	}
	warnings := s.GapWarnings()
	if len(warnings) != 4 || !strings.Contains(warnings[2], `lacks sequences 5-9 of its origin "O\x1b"`) || !strings.Contains(warnings[3], "2 earlier gaps") {
		t.Errorf("warnings: %q", warnings)
	}
	if list := (Losses{Gaps: s.Gaps}); list.Latest() != 5 || strings.Count(list.String(), "\n") != 5 {
		t.Errorf("up to index %d, the list is:\n%s", list.Latest(), &list)
	}
}

func TestNobodyIsToldToRepeatCommandsThatHadReachedASite(t *testing.T) {
	s := Status{Gaps: []Gap{{Reached: true}}}
	if text := s.GapWarnings()[0]; !strings.Contains(text, "had reached the site") || !strings.Contains(text, "do not publish them again") {
		t.Errorf("the warning is %s", text)
	}
}
