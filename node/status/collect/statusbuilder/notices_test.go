package statusbuilder

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/node/config"
	"holdfast/node/recovery/archive"
	"holdfast/node/status/nodestatus"
	"holdfast/protocol"
)

func TestLossShowsForADayOfServingThroughRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), noticesFile)
		for boot := range 4 {
			n := newNotices(path)
			n.note(ownTarget, 7)
			if shown := n.bySubject[ownTarget].Shown; shown != time.Duration(boot)*8*time.Hour {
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

func blackout(epoch uint64) protocol.Founding {
	return protocol.Founding{Attempt: protocol.Attempt{Epoch: epoch, ID: protocol.AttemptID(epoch)}, FromArchive: true,
		ArchiveDate: int64(epoch) * int64(time.Hour), Loss: protocol.Loss{Held: "n1"}}
}

func TestWarningNamesTheEarliestLossThatHasNotShownForADay(t *testing.T) {
	n, foundings := newNotices(""), []protocol.Founding{{Index: 1}}
	for _, step := range []struct {
		uptime   time.Duration
		founding protocol.Founding
		want     string
	}{
		{0, blackout(2), "from 1970-01-01T02:00:00Z"},
		{time.Hour, protocol.Founding{FromArchive: true}, "from 1970-01-01T02:00:00Z"}, // an orderly reboot
		{10 * time.Hour, blackout(4), "from 1970-01-01T02:00:00Z"},
		{24 * time.Hour, protocol.Founding{}, "from 1970-01-01T04:00:00Z"},
		{34 * time.Hour, protocol.Founding{}, ""},
	} {
		n.pass(step.uptime, true)
		foundings = append(foundings, step.founding)
		got := ""
		if recent := n.noteBlackouts(foundings); len(recent) > 0 {
			got = blackoutWarning(recent)
		}
		if !strings.Contains(got, step.want) || (got == "") != (step.want == "") {
			t.Errorf("after %v the warning is %q; want %q", step.uptime, got, step.want)
		}
	}
	if len(n.bySubject) != 1 {
		t.Errorf("the notices are %v", n.bySubject)
	}
}

func TestALossThatNoOperatorHasAcceptedShowsForADay(t *testing.T) {
	foundings := []protocol.Founding{{Index: 1}, {Attempt: protocol.Attempt{ID: 5}, Index: 9, Voter: protocol.Voter{Name: "n3", Store: 7}, Loss: protocol.Loss{Held: "n1,n2"}}}
	for _, continues := range []bool{false, true} {
		n := newNotices("")
		n.continues = continues
		recent := n.noteBlackouts(foundings)
		if got := survivorWarning(recent); strings.Contains(got, "the store of n3") != continues || blackoutWarning(recent) != "" {
			t.Errorf("the cluster continues by itself: %t, and the warnings are %q and %q", continues, got, blackoutWarning(recent))
		}
		n.pass(noticeTime, true)
		if got := survivorWarning(n.noteBlackouts(foundings)); got != "" {
			t.Errorf("after a day the warning is %q", got)
		}
	}
}

func TestWritesThatARestoreHasLeftNeverShow(t *testing.T) {
	restore := protocol.Founding{Attempt: protocol.Attempt{Epoch: 3}, Voter: protocol.Voter{Name: "a backup"}}
	n, foundings := newNotices(""), []protocol.Founding{blackout(2), restore, blackout(4), blackout(5)}
	for i, step := range []struct {
		found archive.Status
		shows bool
	}{
		{archive.Status{Unused: 100, LeftInEpoch: 2}, true},
		{archive.Status{Unused: 200, LeftInEpoch: 3}, false},
		{archive.Status{Unused: 200, LeftInEpoch: 3}, false},
		{archive.Status{Unused: 50, LeftInEpoch: 5}, true}, // a new loss, under an earlier date
	} {
		if _, shows := n.noteUnused(ownTarget, step.found, foundings[:i+1]); shows != step.shows {
			t.Errorf("after founding %d, shows is %t", i+1, shows)
		}
	}
}

func TestTheWarningOfUnusedWritesAllowsForADrillBeforeItsRemedy(t *testing.T) {
	o := &Observer{config: &config.Config{Archive: &config.Archive{Dir: "archive"}}, archives: archiveWatch{notices: newNotices("")}}
	var s nodestatus.Status
	o.describeUnused(&s, ownTarget, archive.Status{Unused: 100, LeftInEpoch: 2}, nil)
	before, _, _ := strings.Cut(strings.Join(s.Warnings, ""), "holdfast restore")
	if !strings.Contains(before, "if you have undone a restore drill") {
		t.Errorf("the warnings are %q", s.Warnings)
	}
}
