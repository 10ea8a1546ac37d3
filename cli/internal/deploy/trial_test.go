package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
)

// Two values of store_limit_mb stand for changes that pass every check.
const (
	failingLimit    = "443" // no node starts with it
	convertingLimit = "78"  // a node that has started with it cannot start without it, as with a new key
)

// wayBack is the model of remote/rollback.sh.
type wayBack struct {
	trial       plan.Trial
	terms       remote.Trial
	old, tried  version
	startsAtArm int
	newStore    string // of the trial, or ""
	countdown   *time.Timer
	bootedAt    time.Time
}

type version struct {
	files  map[string]plan.Found
	record plan.Record
}

func (m *model) version() version     { return version{maps.Clone(m.files), m.record} }
func (m *model) switchTo(v version)   { m.files, m.record = maps.Clone(v.files), v.record }
func (m *model) isOpen() bool         { return m.trial.State == plan.Pending || m.trial.State == plan.Back }
func (m *model) booting() bool        { return time.Since(m.bootedAt) <= time.Second }
func (m *model) refusesStore() bool   { return m.converted && limit(m.files) != convertingLimit }
func (w *world) leaveAlone()          { time.Sleep(time.Hour); synctest.Wait() }
func (w *world) setLimit(mb string)   { w.configure("store_limit_mb = " + mb + "\n") }
func (w *world) node(n string) *model { return w.nodes[n+".test"] }

func (m *model) Arm(_ context.Context, c *plan.Change, terms remote.Trial) error {
	return m.change("arm", func() {
		if !m.isOpen() {
			m.startsAtArm = m.starts
		}
		if m.trial.State != plan.Pending {
			m.old, m.newStore = m.version(), ""
		}
		if c.MovesStore() {
			m.newStore = c.Member.Config.Store
		}
		m.terms, m.trial.ID, m.trial.State, m.trial.Final = terms, terms.ID, plan.Pending, terms.Final
	})
}

func (m *model) TakeBack(context.Context) (needsRestart bool, err error) {
	err = m.change("take back", func() { m.takeBack(); needsRestart = m.trial.NeedsRestart })
	if err == nil && m.trial.State == plan.Kept {
		return false, remote.ErrKept
	}
	return needsRestart, err
}

func (m *model) takeBack() {
	if !m.isOpen() {
		return
	}
	if m.hasMoved() {
		m.trial.State = plan.Kept
		return
	}
	if m.trial.State == plan.Pending {
		m.tried, m.trial.State = m.version(), plan.Back
	}
	m.switchTo(m.old)
	m.reload()
	m.trial.NeedsRestart = m.trial.NeedsRestart || m.starts != m.startsAtArm
}

func (m *model) settle() error {
	if m.trial.State != plan.Back {
		return nil
	}
	if m.trial.NeedsRestart {
		m.restart()
	}
	m.trial.State, m.trial.NeedsRestart = plan.Undone, false
	if m.failed && m.refusesStore() {
		m.switchTo(m.tried)
		m.restart()
		m.trial.State = plan.Kept
		return errors.New("it keeps the new files")
	}
	return nil
}

func (m *model) connect() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.connected = true
	if m.countdown != nil {
		m.countdown.Stop()
	}
}

// disconnect ends the session for good. remote.Session hides a connection that returns.
func (m *model) disconnect() {
	if !m.connected {
		return
	}
	m.connected = false
	m.after(m.terms.Timeout, func() {
		m.takeBack()
		turn := m.terms.Turn
		if !m.trial.NeedsRestart || m.loaded == nil {
			turn = 0
		}
		m.after(turn, func() { _ = m.settle() })
	})
}

func (m *model) after(d time.Duration, do func()) {
	m.countdown = time.AfterFunc(d, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if !m.connected {
			do()
		}
	})
}

func (m *model) cutPower() {
	m.connected, m.atStart, m.loaded, m.bootedAt = false, nil, nil, time.Now()
	m.loseRAM()
	m.takeBack()
	if m.isOpen() {
		m.trial.NeedsRestart = m.enabled
		_ = m.settle()
	} else if m.enabled {
		m.restart()
	}
}

// all returns a fault of all machines.
func (w *world) all(fault func(*model)) func() {
	return func() {
		for _, name := range w.members {
			fault(w.node(name))
		}
	}
}

// versions returns what each node serves with. It expects that to be the files on its machine, as its record has them.
func (w *world) versions() (versions []string) {
	w.Helper()
	for _, name := range memberNames {
		m := w.node(name)
		if !m.serves() || m.needsRestart() || m.isOpen() || m.record.Due != (plan.Due{}) {
			w.Fatalf("%s has not settled: %+v\n%s", name, m.trial, &w.out)
		}
		for path, hashes := range m.record.Files {
			if m.loaded[path].Hash != m.files[path].Hash || !slices.Equal(hashes, []string{m.files[path].Hash}) {
				w.Fatalf("%s: the node, the machine and the record disagree on %s\n%s", name, path, &w.out)
			}
		}
		versions = append(versions, limit(m.files)+" "+string(m.files[plan.ConfigDirectory+"nats.conf"].Content))
	}
	return versions
}

// failsWith expects a deployment to fail with all of these words.
func (w *world) failsWith(words ...string) {
	w.Helper()
	w.failsWithOptions(Options{}, words...)
}

func (w *world) failsWithOptions(options Options, words ...string) {
	w.Helper()
	err := w.deploy(options)
	for _, want := range words {
		if err == nil || !strings.Contains(err.Error(), want) {
			w.Fatalf("got %v after %v, want %q", err, w.changes, want)
		}
	}
}

func TestAllMachinesEndWithTheNewFilesOrAllWithTheOld(t *testing.T) {
	tryRandomRounds(t, 20, 6, (*world).tryRandomChange)
}

// tryRandomRounds runs some rounds on a deployed site for each seed.
func tryRandomRounds(t *testing.T, seeds uint64, rounds int, try func(w *world, random *rand.Rand, round int)) {
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			deployed(t, func(w *world) {
				random := rand.New(rand.NewPCG(seed, 0))
				for round := range rounds {
					try(w, random, round)
				}
			})
		})
	}
}

func (w *world) tryRandomChange(random *rand.Rand, round int) {
	old := w.versions()[0]
	mb := []string{limit(w.node("n1").files), fmt.Sprint(100 + round), failingLimit}[random.IntN(3)]
	users := fmt.Sprintf("# users %d\n", round)
	if mb == "" {
		w.configure("")
	} else {
		w.setLimit(mb)
	}
	w.write("nats.conf", users)

	// An operator may repeat a run at any time, and that run may meet a fault too.
	succeeded, cutOff := false, false
	for range 1 + random.IntN(3) {
		fault := []func(*model){(*model).disconnect, (*model).cutPower}[random.IntN(2)]
		victim := w.node(memberNames[random.IntN(len(memberNames))])
		w.faultAt, w.fault = 1+random.IntN(28), []func(){func() { fault(victim) }, w.all(fault)}[random.IntN(2)]
		err := w.deploy(Options{})
		succeeded = succeeded || err == nil
		cutOff = cutOff || strings.Contains(fmt.Sprint(err), "run the command again to finish")
		w.fault = nil
		time.Sleep(time.Second + time.Duration(random.IntN(3))*70*time.Second)
		synctest.Wait()
	}
	w.leaveAlone()

	versions := w.versions()
	if len(slices.Compact(slices.Clone(versions))) > 1 { // only a cut between two confirmations may leave this
		w.must(w.deploy(Options{}))
		if !cutOff || !strings.Contains(w.out.String(), "The last deployment was") {
			w.Fatalf("the machines had %q, and the next run said:\n%s", versions, &w.out)
		}
		versions, succeeded = w.versions(), true
	}
	for _, got := range versions {
		isNew := got == mb+" "+users && mb != failingLimit
		if !isNew && (got != old || succeeded) {
			w.Fatalf("the machines have %q after the change from %q to %q; a run has succeeded: %v\n%s", versions, old, mb+" "+users, succeeded, &w.out)
		}
	}
}

func TestAFailingStartIsTakenBackEverywhereAtOnce(t *testing.T) {
	deployed(t, func(w *world) {
		before := w.versions()
		w.write("nats.conf", "# more users\n")
		w.setLimit(failingLimit)
		w.failsWith("the journal of n2", "the change was taken back, and all machines have their old files")
		if got := w.versions(); !slices.Equal(got, before) || w.node("n1").starts != 1 || w.node("n3").starts != 1 {
			t.Errorf("the machines have %q after %v", got, w.changes)
		}
		w.setLimit("99")
		w.must(w.deploy(Options{}))
		w.expectSettled()
	})
}

func TestACutBetweenTwoConfirmationsIsFinishedByTheNextRun(t *testing.T) {
	for _, pause := range []time.Duration{0, time.Hour} {
		deployed(t, func(w *world) {
			w.setLimit("98")
			w.must(w.deploy(Options{}))
			w.faultAt, w.fault = len(w.changes)-2, w.all((*model).disconnect) // the last three are the confirmations
			w.setLimit("99")
			w.failsWith("run the command again to finish")
			time.Sleep(pause)
			synctest.Wait()
			w.must(w.deploy(Options{}))
			if !strings.Contains(w.out.String(), "cut off between its confirmations. This one finishes it on n") {
				t.Errorf("after %v it said:\n%s", pause, &w.out)
			}
			w.leaveAlone()
			w.expectSettled()
		})
	}
}

func TestANodeThatHasConvertedItsStoreKeepsTheNewFiles(t *testing.T) {
	deployed(t, func(w *world) {
		w.setLimit(convertingLimit)
		w.node("n3").rejectsLimit = convertingLimit
		w.failsWith("the journal of n3", "with these exceptions:\nn2 (n2.test): it keeps the new files")
		w.leaveAlone()
		if got := w.versions(); !slices.Equal(got, []string{" # users\n", convertingLimit + " # users\n", " # users\n"}) {
			t.Errorf("the machines have %q", got)
		}
	})
}

func TestAFirstInstallationAndAChangeOfMembersStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.setLimit(failingLimit)
		w.failsWith("the machines keep the new files")
		w.setLimit("99")
		w.must(w.deploy(Options{}))

		// n1 gets the list that the others have, and cannot start with its other files.
		n1 := w.node("n1")
		n1.put(plan.ConfigFile, strings.ReplaceAll(string(n1.files[plan.ConfigFile].Content), "n3.test", "old.test"))
		w.setLimit(failingLimit)
		err := w.deploy(Options{Overwrite: true})
		w.leaveAlone()
		if err == nil || limit(n1.files) != failingLimit || !strings.Contains(w.out.String(), "it is not taken back if it fails") {
			t.Errorf("got %v after %v:\n%s", err, w.changes, &w.out)
		}
	})
}

func TestABrokenMemberBlocksNoReloadOfTheOthers(t *testing.T) {
	deployed(t, func(w *world) {
		broken := w.node("n3")
		broken.fails = true
		broken.restart()
		w.write("nats.conf", "# a user less\n")
		w.failsWith("the journal of n3", "nothing was taken back")
		w.leaveAlone()
		if got := string(w.node("n1").loaded[plan.ConfigDirectory+"nats.conf"].Content); got != "# a user less\n" {
			t.Errorf("n1 serves with %q", got)
		}
	})
}
