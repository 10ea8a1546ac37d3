package journal

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"holdfast/node/machine"
	"holdfast/node/status/events"
	"holdfast/node/status/findings"
	"holdfast/node/status/silence"
	"holdfast/wal"
)

var readings = silence.Name{Account: "A", Stream: "R"}

// subjects returns so many of them, with the numbers from first on.
func subjects(first, count int) (all []machine.LastTime) {
	for i := range count {
		all = append(all, machine.LastTime{Subject: fmt.Sprint("r.", first+i), LogTime: firstBoot.UnixNano(), Date: firstBoot.UnixNano()})
	}
	return all
}

func silentStream(name silence.Name, silent []machine.LastTime) *silence.Stream {
	return &silence.Stream{Name: name, Silent: silent, Newest: silent[:min(len(silent), silence.MaxNamed)]}
}

// change notes a sample after a pause, and writes.
func (r *rig) change(pause time.Duration, reason silence.Reason, changed, silent []machine.LastTime) {
	r.now = r.now.Add(pause)
	result := &silence.Result{Streams: []*silence.Stream{silentStream(readings, silent)}}
	if len(changed) > 0 {
		named := changed[:min(len(changed), silence.MaxNamed)]
		result.Changes = []silence.Change{{Name: readings, Reason: reason, Count: len(changed), Named: named, Silent: len(silent)}}
	}
	r.NoteSilences(result)
	r.status.Findings = findings.OfSilentSubjects(result).Findings
	r.pass(0)
}

func TestEachSilentSubjectHasItsEventsUntilTheyAreAFlood(t *testing.T) {
	r := newRig(t).run()
	r.change(time.Minute, silence.FellSilent, subjects(0, 2), subjects(0, 2))
	r.change(time.Minute, silence.Returned, subjects(0, 1), subjects(1, 1))
	r.change(time.Minute, silence.Removed, subjects(1, 1), nil)
	for i := range 10 {
		r.change(10*time.Second, silence.FellSilent, subjects(30*i, 30), subjects(0, 30*i+30))
	}
	r.change(10*time.Second, silence.FellSilent, subjects(300, 1), subjects(0, 301))
	r.change(2*time.Minute, silence.FellSilent, subjects(301, 1), subjects(0, 302))
	r.change(time.Minute, silence.Returned, subjects(0, 302), nil)
	r.expect(`
01:00:02 started
01:01:02 subject "r.1" of stream "R" of account A has fallen silent; its last message arrived at 2027-01-04 01:00:00 UTC
01:01:02 subject "r.0" of stream "R" of account A has fallen silent; its last message arrived at 2027-01-04 01:00:00 UTC
01:02:02 subject "r.0" of stream "R" of account A has returned; nothing had arrived since 2027-01-04 01:00:00 UTC
01:03:02 subject "r.1" of stream "R" of account A no longer counts as silent, because its last message was removed; that message arrived at 2027-01-04 01:00:00 UTC
01:03:12 several subjects of stream "R" of account A have fallen silent, such as "r.300"; silent now: 301 (301 times until 01:04:52)
01:06:52 subject "r.301" of stream "R" of account A has fallen silent; its last message arrived at 2027-01-04 01:00:00 UTC
01:07:52 several subjects of stream "R" of account A have returned, such as "r.0"; silent now: 0 (302 times until 01:07:52)`)
}

func TestASlowFloodOfSilentSubjectsBecomesOneLine(t *testing.T) {
	r := newRig(t).run()
	for i := range 60 {
		r.change(10*time.Second, silence.FellSilent, subjects(5*i, 5), subjects(0, 5*i+5))
	}
	if all := r.ofKind(events.SubjectSilent); len(all) != silence.MaxNamed+1 || all[silence.MaxNamed].Count != 300-silence.MaxNamed {
		t.Errorf("%d events, and the last is %+v", len(all), all[len(all)-1])
	}
}

func TestALastingSilenceWritesNothingAndOutlastsAPowerFailure(t *testing.T) {
	r := newRig(t).run()
	r.change(time.Minute, silence.FellSilent, subjects(0, 3), subjects(0, 3))
	written := len(r.writes)
	for range 100 {
		r.change(time.Hour, silence.FellSilent, nil, subjects(0, 3))
	}
	r.cutPower(time.Hour)
	if len(r.writes) > written {
		t.Error("a lasting silence writes")
	}
	if got, _ := r.run().SilenceMarks(); !reflect.DeepEqual(got, []silence.Mark{silentStream(readings, subjects(0, 3)).Mark()}) {
		t.Errorf("after a power failure: %+v", got)
	}
	r.change(time.Minute, silence.Returned, subjects(0, 3), nil)
	if got, _ := r.run().SilenceMarks(); len(got) > 0 {
		t.Errorf("after all have returned: %+v", got)
	}
}

func TestAStopWritesTheMarkOfAFlappingSubject(t *testing.T) {
	r := newRig(t).run()
	for i := range 500 {
		r.change(time.Second, silence.FellSilent, subjects(0, 1), subjects(0, i+1))
	}
	if len(r.writes) > 140 {
		t.Errorf("%d writes have used the reserve for rare events", len(r.writes))
	}
	r.halt()
	if got, _ := r.run().SilenceMarks(); len(got) != 1 || got[0].Count != 500 {
		t.Errorf("%+v", got)
	}
}

func TestMarksFitIntoTheFile(t *testing.T) {
	if maxLines+maxSamples+silence.MaxMarks+1 > maxSlots {
		t.Error("the records exceed the slots")
	}
	r := newRig(t)
	r.keys = wal.Keys{Current: must(wal.NewKey([]byte("test key")))}
	r.run()
	silent := subjects(0, silence.MaxNamed)
	silent[0].Subject, silent[1].Subject = "\xff", strings.Repeat("<", 200)
	var result silence.Result
	for i := range 2 * silence.MaxMarks {
		result.Streams = append(result.Streams, silentStream(silence.Name{Account: "A", Stream: strings.Repeat("S", i+1)}, silent))
	}
	r.NoteSilences(&result)
	r.halt()
	got, _ := r.run().SilenceMarks()
	if len(got) != silence.MaxMarks || got[0].Named[0] != silent[2] {
		t.Errorf("%d marks: %+v", len(got), got[0])
	}
}

func TestAFloodEndsOnceAMinuteHasFewChanges(t *testing.T) {
	r := newRig(t).run()
	r.change(time.Minute, silence.FellSilent, subjects(0, 12), subjects(0, 12))
	for i := 12; i < 15; i++ {
		r.change(45*time.Second, silence.FellSilent, subjects(i, 1), subjects(0, i+1))
	}
	r.change(5*time.Minute, silence.FellSilent, subjects(15, 20), subjects(0, 35))
	all := r.ofKind(events.SubjectSilent)
	if len(all) != 4 || all[0].Count != 13 || all[3].Count != 20 {
		t.Fatalf("got %+v", all)
	}
	for i, name := range []string{`"r.12"`, `"r.13"`, `"r.14"`, `"r.15"`} {
		if !strings.Contains(all[i].Text, name) {
			t.Errorf("%q does not name %s", all[i].Text, name)
		}
	}
}

func TestEachSilenceOfASubjectKeepsItsLines(t *testing.T) {
	r := newRig(t).run()
	const silences = 30
	for range silences {
		r.change(2*time.Second, silence.FellSilent, subjects(0, 1), subjects(0, 1))
		r.change(2*time.Second, silence.Returned, subjects(0, 1), nil)
	}
	r.halt()
	r.run()
	if began, ended := len(r.ofKind(events.SubjectSilent)), len(r.ofKind(events.SubjectReturned)); began != silences || ended != silences {
		t.Errorf("%d silences have %d beginnings and %d ends", silences, began, ended)
	}
}

func TestASharedLineSpeaksOfSeveralSubjects(t *testing.T) {
	for reason, event := range silenceEvents {
		r := newRig(t).run()
		r.change(time.Minute, reason, subjects(0, 12), nil)
		last := silence.Change{Name: readings, Reason: reason, Count: 1}
		if reason != silence.Unknown {
			last.Named = subjects(12, 1)
		}
		r.NoteSilences(&silence.Result{Changes: []silence.Change{last}})
		if all := r.ofKind(event.kind); len(all) != 1 || all[0].Count != 13 || !strings.HasPrefix(all[0].Text, "several subjects") {
			t.Errorf("reason %d: %+v", reason, all)
		}
	}
}
