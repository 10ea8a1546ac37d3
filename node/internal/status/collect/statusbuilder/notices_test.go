package statusbuilder

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/protocol"
)

func TestLossShowsForADayOfServingThroughRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), noticesFile)
		for boot := range 4 {
			n := newNotices(path)
			n.note(blackoutSubject, 7)
			if shown := n.bySubject[blackoutSubject].Shown; shown != time.Duration(boot)*8*time.Hour {
				t.Fatalf("at boot %d it has shown for %v", boot, shown)
			}
			n.pass(100*time.Hour, false)
			n.pass(108*time.Hour, true)
			n.save()
			synctest.Wait()
		}
	})
}

func TestGapOutlastsALateDisk(t *testing.T) {
	path := filepath.Join(t.TempDir(), noticesFile)
	n := newNotices(path)
	if err := overwrite(path, `{"dir":{"event":7,"shown":5}}`); err != nil {
		t.Fatal(err)
	}
	n.pass(0, true)
	if got := n.bySubject[ownTarget]; got.Event != 7 {
		t.Errorf("the gap is %+v", got)
	}
}

func TestNextLeaderKnowsTheLastGapWhateverTheClocksSay(t *testing.T) {
	first, second := newNotices(""), newNotices("")
	first.noteGap(sharedTarget, time.Unix(2e9, 0))
	first.pass(noticeTime, true)
	second.merge(first.rounded())
	second.noteGap(sharedTarget, time.Unix(1e9, 0))
	second.merge(first.rounded())
	first.merge(second.rounded())
	first.noteGap(sharedTarget, time.Unix(2e9, 0))
	if a, b := first.bySubject[sharedTarget], second.bySubject[sharedTarget]; a != b || a.Shown != 0 {
		t.Errorf("the members have %+v and %+v", a, b)
	}
}

func TestOrderlyRebootLeavesTheLossOfABlackout(t *testing.T) {
	lossy := protocol.Founding{Index: 5, FromArchive: true, Loss: protocol.Loss{Held: "n1"}}
	if f, _ := lastBlackout([]protocol.Founding{{Index: 1}, lossy, {Index: 9, FromArchive: true}}); f != lossy {
		t.Errorf("the last blackout is %+v", f)
	}
}
