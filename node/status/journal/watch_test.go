package journal

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/mqtt/bridge"
	"holdfast/node/status/events"
	"holdfast/node/status/findings"
	"holdfast/node/status/nodestatus"
)

// night has a power failure while a bridge is down.
func (r *rig) night() {
	r.status.Members = []nodestatus.MemberStatus{{Name: "n1", Role: "leader"}, {Name: "n2"}}
	r.status.Leader, r.status.Bridges = "n1", []bridge.Status{{Name: "cloud", Account: "A", Reason: "connecting"}}
	r.run()
	r.status.Bridges[0].Connected, r.status.Members[1].Connected = true, true
	r.pass(3 * time.Second)
	r.AddSample([]byte(`{"rate":7}`))
	r.status.Bridges[0] = bridge.Status{Name: "cloud", Account: "A", Reason: "connection refused"}
	r.pass(58 * time.Minute)
	r.cutPower(16 * time.Minute)
	r.loseClock()
	r.status.Leader, r.status.Serving, r.status.Waiting = "", false, "no leader"
	r.run()
	r.pass(10 * time.Minute)
	r.clockError = 0
	r.status.Leader, r.status.Serving, r.status.Bridges[0].Connected = "n1", true, true
	r.pass(time.Hour)
	r.halt()
}

const nightEvents = `
01:00:02 started
01:00:02 became the leader
01:58:05 bridge "cloud" is down: connection refused
02:14:07 started after a power failure or a reboot; it stopped some time after 01:58 UTC
02:14:07 does not serve: no leader
03:24:07 bridge "cloud" is up again, after 86 min
03:24:07 serves again, after 70 min
03:24:07 became the leader
03:24:07 stopped in an orderly way`

func TestANightWithAPowerFailure(t *testing.T) {
	r := newRig(t)
	r.night()
	r.expect(nightEvents)
	if down := r.ofKind("bridge_down"); down[0].Account != "A" || down[1].Account != "A" {
		t.Errorf("other accounts would see %+v", down)
	}
}

func TestAProblemWhoseTextChangesIsOneProblem(t *testing.T) {
	r := newRig(t).run()
	for _, texts := range [][]string{
		{`n2 cannot repair 1 entry of "7" yet: the disk is full`},
		{`n2 cannot repair 25 entries of "7" yet: the disk is full`, `n2 cannot repair 1 entry of "8" yet: the disk is full`},
		{`n2 cannot repair 26 entries of "7" yet: it has no leader`, `n2 cannot repair 2 entries of "8" yet: the disk is full`},
		{`n2 cannot repair 27 entries of "7" yet: it has no leader`},
		{"something else"},
	} {
		r.warn(health.Repair, texts...)
		r.pass(time.Minute)
	}
	r.expect(`
01:00:02 started
01:01:02 n2 cannot repair 1 entry of "7" yet: the disk is full
01:02:02 n2 cannot repair 1 entry of "8" yet: the disk is full
01:04:02 ended, after 2 min: n2 cannot repair 2 entries of "8" yet: the disk is full
01:05:02 ended, after 4 min: n2 cannot repair 27 entries of "7" yet: it has no leader
01:05:02 something else`)
}

func TestAFewOutagesStayApartAndManyKeepTheirTotal(t *testing.T) {
	r := newRig(t).run()
	outage := func(length time.Duration) {
		r.status.Serving = false
		r.pass(time.Second)
		r.status.Serving = true
		r.pass(length)
	}
	for range separateLines {
		outage(time.Minute)
	}
	if got := r.ofKind("not_serving"); len(got) != 2*separateLines || got[0].Severity != health.Alarm {
		t.Fatalf("got %+v", got)
	}
	outage(9 * time.Second)
	if got := r.ofKind("not_serving"); len(got) != 2 || got[1].Text != "serves again, after 9 s (4 min in all 5 times)" {
		t.Errorf("got %+v", got)
	}
}

func TestAProblemOutlastsARestartOnlyIfItShowsAgain(t *testing.T) {
	r := newRig(t)
	r.warn(health.OpenPort, "stays for 5 s", "goes")
	r.run().halt()
	r.warn(health.OpenPort)
	r.run()
	r.warn(health.OpenPort, "stays for 2 min")
	r.pass(15 * time.Second)
	r.warn(health.OpenPort, "stays for 2 min", "goes")
	r.pass(time.Second)
	r.expect(`
01:00:02 started
01:00:02 stays for 5 s
01:00:02 goes
01:00:02 stopped in an orderly way
01:00:04 started
01:00:19 still: stays for 2 min
01:00:19 no longer reports: goes
01:00:20 goes`)
}

func TestChangesBetweenTwoRunsAreEvents(t *testing.T) {
	r := newRig(t)
	r.status.Upgrade, r.status.NotableFoundings = &nodestatus.UpgradeStatus{}, []string{"epoch 1"}
	r.status.Members = []nodestatus.MemberStatus{{Name: "n1"}, {Name: "n2", Connected: true}}
	r.run()
	r.status.Members[1].Connected = false
	r.pass(time.Second)
	r.status.Version, r.status.Store, r.status.Upgrade, r.status.Members = "1.2", "b", nil, r.status.Members[:1]
	r.run()
	r.status.Store, r.status.Lineage, r.status.NotableFoundings = "c", "2/b", []string{"epoch 1", "epoch 2"}
	r.pass(time.Hour)
	r.expect(`
01:00:02 started
01:00:03 has no connection to n2
01:00:05 started after a crash; it stopped some time after 01:00 UTC
01:00:05 runs another release: 1.2
01:00:05 the upgrade is finalized
01:00:05 the members are now n1
01:00:05 serves from another store than before
02:00:05 no longer reports: has no connection to n2
02:00:05 the cluster has a new lineage: epoch 2`)
}

func TestAFoundingIsAnEventBeforeTheClusterServesAndNamesTheLossOfARestore(t *testing.T) {
	r := newRig(t)
	r.status.NotableFoundings = []string{"epoch 1"}
	r.run()
	r.status.Serving, r.status.Store = false, "restored"
	r.status.NotableFoundings = []string{"epoch 1", "epoch 2 restored; later writes are not in it"}
	r.pass(time.Second)
	if got := r.ofKind(events.Founding); len(got) != 1 || !strings.HasSuffix(got[0].Text, "later writes are not in it") {
		t.Errorf("got %+v", got)
	}
	r.status.Serving = true
	r.pass(time.Second)
	if got := r.ofKind(events.OtherStore); len(got) > 0 {
		t.Errorf("got %+v", got)
	}
	for _, foundings := range [][]string{{"a wipe"}, {"epoch 1", "a second restore"}} {
		r.status.NotableFoundings = foundings
		r.pass(time.Second)
	}
	if got := r.ofKind(events.Founding); len(got) != 3 {
		t.Errorf("a restore has repeated the backup's foundings: %+v", got)
	}
}

func TestALastingProblemShowsItsPresentText(t *testing.T) {
	r := newRig(t).run()
	for _, text := range []string{"1 message behind", "5001 messages behind", "5001 messages behind"} {
		r.warn(health.Source, text)
		r.pass(time.Hour)
	}
	r.expect(`
01:00:02 started
02:00:02 1 message behind
03:00:02 still: 5001 messages behind`)
}

func TestALongTextLosesItsWholeRemedy(t *testing.T) {
	r := newRig(t).run()
	r.warn(health.Membership, "two lineages: to discard one, run `holdfast discard`; but"+strings.Repeat(" that loses writes", 40))
	r.pass(time.Second)
	if got := r.ofKind(health.Membership); len(got) != 1 || got[0].Text != "two lineages…" {
		t.Errorf("got %+v", got)
	}
}

func TestAPausedProcessIsAnEvent(t *testing.T) {
	r := newRig(t).run()
	last := r.notePause(r.options.Clock().Up - time.Second)
	r.pass(watchInterval + 70*time.Second)
	r.notePause(last)
	if got := r.ofKind(events.Paused); len(got) != 1 || !strings.HasSuffix(got[0].Text, "paused for 70 s") {
		t.Errorf("got %+v", got)
	}
}

func TestBootsWhoseClockWasNeverSetStayInOrder(t *testing.T) {
	r := newRig(t).run()
	for range 2 {
		r.cutPower(time.Hour)
		r.loseClock()
		r.run()
	}
	r.clockError = 100 * 365 * 24 * time.Hour // which destroys nothing
	r.pass(time.Second)
	r.clockError = 0
	r.pass(time.Second)
	r.cutPower(time.Hour)
	r.run().expect(`
01:00:02 started
03:00:04 started after a power failure or a reboot; it stopped some time after 01:00 UTC
03:00:06 started after a power failure or a reboot; it stopped some time after 03:00 UTC
04:00:10 started after a power failure or a reboot; it stopped some time after 03:00 UTC`)
}

func TestAProblemThatLastsOverAWeekendIsStillListed(t *testing.T) {
	r := newRig(t)
	r.warn(health.OpenPort, "stays")
	r.status.FindingCounts = map[string]int{"lost_messages": 3}
	r.run().cutPower(55 * time.Hour)
	r.run()
	var open []string
	for _, e := range r.Events(r.now.Add(-time.Hour)) {
		if e.IsOpen {
			open = append(open, e.Text)
		}
	}
	if got := strings.Join(open, ", "); got != "stays, a consumer has lost messages; 3 more findings of this kind are not listed" {
		t.Errorf("got %q", got)
	}
}

func TestASecondSharedClientIDHasItsOwnEvents(t *testing.T) {
	r, watcher := newRig(t).run(), findings.NewWatcher("n1", time.Minute)
	for _, ids := range [][]string{{"pump-A"}, {"pump-A", "pump-B"}, {"pump-A"}, nil} {
		var sample findings.Sample
		for _, id := range ids {
			sample.Displacements = append(sample.Displacements, findings.Displacement{Account: "A", ClientID: id, Host: "h", Member: "n1", Times: 3})
		}
		r.status.Findings = findings.Merge(watcher.Observe(&sample)).Findings
		r.pass(time.Minute)
	}
	const text = "MQTT devices of account A keep displacing each other, likely because they share a client ID: "
	r.expect(`
01:00:02 started
01:01:02 ` + text + `"pump-A" (from h at n1)
01:02:02 ` + text + `"pump-B" (from h at n1)
01:03:02 no longer listed, after 60 s in the status: ` + text + `"pump-B" (from h at n1)
01:04:02 no longer listed, after 3 min in the status: ` + text + `"pump-A" (from h at n1)`)
}

func TestAFindingKeepsItsBeginningOverARestartAndASeriesHasTheLast(t *testing.T) {
	r := newRig(t).run()
	list := func() {
		r.status.Findings = []nodestatus.Finding{{Kind: "no_worker", Cause: "c has no worker", Since: r.now}}
		r.pass(time.Minute)
	}
	unlist := func() {
		r.status.Findings = nil
		r.pass(30 * time.Second)
	}
	list()
	r.halt()
	r.status.Findings[0].Since = r.now // a new run has not seen the beginning
	r.run()
	unlist()
	r.expect(`
01:00:02 started
01:01:02 c has no worker (since 2027-01-04 01:00:02 UTC)
01:01:02 stopped in an orderly way
01:01:04 started
01:01:34 no longer listed, after 32 s in the status: c has no worker (since 2027-01-04 01:00:02 UTC)`)

	for range separateLines {
		list()
		unlist()
	}
	const want = "c has no worker (the last time since 2027-01-04 01:06:04 UTC)"
	if got := r.ofKind("no_worker"); len(got) != 2 || got[0].Text != want {
		t.Errorf("got %+v, want a series with the text %q", got, want)
	}
}

func TestAFindingDoesNotEndOrBeginByItsPlaceInTheList(t *testing.T) {
	r := newRig(t).run()
	list := func(count int, names ...string) {
		r.status.Findings, r.status.FindingCounts = nil, map[string]int{"no_worker": count}
		for _, name := range names {
			r.status.Findings = append(r.status.Findings, nodestatus.Finding{Kind: "no_worker", Consumer: name, Cause: name + " has no worker"})
		}
		r.pass(time.Hour)
	}
	list(1, "a")
	list(2, "a")
	list(2, "b")
	list(2, "a")
	r.halt()
	r.status.Findings[0].Consumer, r.status.Findings[0].Cause = "b", "b has no worker"
	r.run()
	list(2, "b")
	list(1, "b")
	list(0)
	const more = "a consumer has a backlog and no worker; 1 more findings of this kind are not listed"
	r.expect(`
01:00:02 started
02:00:02 a has no worker
03:00:02 ` + more + `
04:00:02 now listed: b has no worker
05:00:02 stopped in an orderly way
05:00:04 started
07:00:04 no longer reports: a has no worker
07:00:04 no longer listed, after 4 h in the status: ` + more + `
08:00:04 no longer listed, after at least 4 h in the status: b has no worker`)
}

func TestAPauseCountsAsAnOutageFromItsBeginning(t *testing.T) {
	for _, servesAtOnce := range []bool{false, true} {
		r := newRig(t).run()
		last := r.options.Clock().Up
		r.now = r.now.Add(watchInterval + 10*time.Minute)
		r.notePause(last)
		r.status.Serving = servesAtOnce
		r.pass(0)
		r.status.Serving = true
		r.pass(0)
		r.expect(`
01:00:02 started
01:00:03 does not serve: its process or its machine is paused
01:10:03 runs again, after its process or its machine was paused for 10 min
01:10:03 serves again, after 10 min`)
	}
}

func TestALaterLossKeepsItsTimeOverARestartAndAfterTheEnd(t *testing.T) {
	r := newRig(t).run()
	lose := func(after time.Duration, messages int) {
		r.status.Findings = []nodestatus.Finding{{Kind: findings.LostMessages, Consumer: "c", Cause: fmt.Sprint("c has lost ", messages)}}
		r.pass(after)
	}
	lose(time.Hour, 1)
	lose(2*time.Hour, 5001)
	lose(time.Hour, 5001)
	r.run()
	lose(time.Hour, 6000)
	for i := range 99 {
		lose(time.Second, 6001+i)
	}
	r.status.Findings = nil
	r.pass(time.Hour)
	r.expect(`
01:00:02 started
02:00:02 c has lost 1
04:00:02 now: c has lost 5001
05:00:04 started after a crash; it stopped some time after 04:00 UTC
06:00:04 now: c has lost 6099 (100 times until 06:01:43)
07:01:43 no longer listed, after 5 h in the status: c has lost 6099`)
}

func TestASecondGapOfAStreamHasItsOwnTime(t *testing.T) {
	r := newRig(t).run()
	r.warn(health.Gap, "lacks sequences 1-2")
	r.pass(time.Hour)
	r.warn(health.Gap, "lacks sequences 1-2", "lacks sequences 7-5000")
	r.pass(time.Hour)
	r.run().expect(`
01:00:02 started
02:00:02 lacks sequences 1-2
03:00:02 now: lacks sequences 7-5000
03:00:04 started after a crash; it stopped some time after 03:00 UTC`)
}

func TestOnlyAWarningThatLastsOrReportsALossIsRecordedAsOne(t *testing.T) {
	r := newRig(t)
	r.warningsAfter = time.Minute
	r.run()
	show := func(seconds int, kind string, texts ...string) {
		r.warn(kind, texts...)
		for range seconds {
			r.pass(time.Second)
		}
	}
	show(4, health.Accounts, "n2 has other users")
	show(1, health.Gap, "lacks sequences 1-2")
	show(30, health.Source, "1 message behind")
	show(31, health.Source, "7 messages behind")
	r.halt()
	r.run()
	show(20, health.Source, "7 messages behind")
	show(1, health.Source)
	r.expect(`
01:00:02 started
01:00:07 passed within 4 s: n2 has other users
01:00:07 lacks sequences 1-2
01:00:08 ended, after 1 s: lacks sequences 1-2
01:00:08 7 messages behind
01:01:08 stopped in an orderly way
01:01:10 started
01:01:31 ended, after 83 s: 7 messages behind`)
	if passed := r.ofKind(events.Passed); len(passed) != 1 || passed[0].Severity != "" || len(r.ofKind(health.Accounts)) > 0 {
		t.Errorf("got %+v", passed)
	}
}
