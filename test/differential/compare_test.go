package differential

import (
	"fmt"
	"strings"
	"sync"
	"testing"
)

// compare plays a script to the two clusters that most tests share, and reports what they answered differently.
// In a short run, the recording stands in for JetStream.
func compare(t *testing.T, script func(s *session)) {
	t.Helper()
	if replaying() {
		judge(t, recorded.session(t), playTo(t, subject(), script), script)
		return
	}
	theirs := compareOn(t, reference(), subject(), script)
	if *record {
		recorded.add(t, theirs)
	}
}

// compareOn plays a script to two sides at the same time, and reports what they answered differently.
// It returns the play of the wanted side, which is asked once.
func compareOn(t *testing.T, wanted, got *side, script func(s *session)) *session {
	t.Helper()
	theirs := newSession(t, wanted)
	var done sync.WaitGroup
	defer done.Wait()
	done.Go(func() { theirs.play(script) })
	ours := playTo(t, got, script)
	done.Wait()
	judge(t, theirs, ours, script)
	return theirs
}

func playTo(t *testing.T, on *side, script func(s *session)) *session {
	t.Helper()
	s := newSession(t, on)
	s.play(script)
	return s
}

// judge reports the differences of two plays. Holdfast is asked again only if its leader changed and it told the
// client to ask again.
func judge(t *testing.T, theirs, ours *session, script func(s *session)) {
	t.Helper()
	got := ours.side
	if now := got.term(); now != ours.firstTerm && ours.toldToAskAgain() && len(told(theirs, ours)) > 0 {
		t.Logf("%s is asked again, because it came from term %d to %d", got.name, ours.firstTerm, now)
		ours = playTo(t, got, script)
	}
	if ours.failure != nil {
		t.Fatalf("%s: %v", got.name, ours.failure)
	}
	for _, difference := range told(theirs, ours) {
		t.Error(difference)
	}
}

// toldToAskAgain reports whether the session got one of the documented responses to a change of
// leader: the end of a waiting pull request, or error 10008.
func (s *session) toldToAskAgain() bool {
	for _, response := range s.told {
		for path, value := range response.Fields {
			if strings.Contains(value, "Leadership Change") || (path == ".error.err_code" && value == "10008") {
				return true
			}
		}
	}
	return false
}

// told is what the two sides told differently, or why one told nothing.
func told(theirs, ours *session) []string {
	if theirs.failure != nil {
		return []string{fmt.Sprintf("%s: %v", theirs.side.name, theirs.failure)}
	}
	return found(theirs, ours)
}
