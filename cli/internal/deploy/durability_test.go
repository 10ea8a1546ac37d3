package deploy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
	"holdfast/internal/forecast"
)

// These texts stand for changes that pass every check.
const (
	unwritable   = "unwritable" // in archive.dir or archive.url
	locked       = "locked"     // in archive.dir: the machine can tell that it is unwritable
	dyingProgram = "dies later" // as the program
	lifetime     = 45 * time.Second
)

// setting returns the value of a key that has a line of its own, or "".
func setting(files map[string]plan.Found, key string) string {
	_, rest, _ := strings.Cut(string(files[plan.ConfigFile].Content), key+" = ")
	value, _, _ := strings.Cut(rest, "\n")
	return strings.Trim(value, `"'`)
}

// useStore follows each start. The model keeps the state of only the directory that the node has used last.
func (m *model) useStore() {
	dir := setting(m.atStart, "store")
	if slices.Contains(m.outdated, dir) {
		m.Errorf("%s serves from its outdated store %q: %v\n%s", m.name, dir, m.changes, &m.out)
	}
	if dir != m.storeDir && m.store == plan.DataStore {
		m.outdated = append(m.outdated, m.storeDir)
	}
	m.storeDir = dir
}

// hasMoved is has_moved of remote/rollback.sh.
func (m *model) hasMoved() bool { return m.newStore != "" && m.newStore == m.storeDir }

// pid changes with each start, also with those by which systemd revives dyingProgram.
func (m *model) pid() int {
	if string(m.atStart[plan.ProgramFile].Content) == dyingProgram {
		return 1000*m.starts + int(time.Since(m.servesFrom)/lifetime)
	}
	return 1000 * m.starts
}

// The rule: a success leaves a site whose archives work. No run, whatever becomes of it, returns a node to an older
// store, or leaves a site that the next run cannot bring to good files.
func TestASuccessMeansThatTheSiteKeepsItsData(t *testing.T) {
	tryRandomRounds(t, 12, 4, (*world).tryRandomStorage)
}

func (w *world) tryRandomStorage(random *rand.Rand, round int) {
	store := fmt.Sprintf("store = '/mnt/disk%d'\n", round)
	archive := []string{"archive.dir = '/srv/%s%d'\n", "archive.url = 's3://%s%d'\n"}[random.IntN(2)]
	good := store + fmt.Sprintf(archive, "good", round)
	isBad := random.IntN(3) == 0
	w.configure(good)
	if isBad {
		w.configure(store + fmt.Sprintf(archive, unwritable, round))
	}
	victim := w.node(memberNames[random.IntN(len(memberNames))])
	if random.IntN(4) == 0 {
		victim.unreachable, victim.atStart, victim.loaded = true, nil, nil
		w.refused(Options{AllowLoss: true}, "is not connected")
		victim.unreachable = false
		victim.cutPower()
		w.leaveAlone()
	}
	faults := []func(){nil, w.blackOut, w.blackOut, victim.cutPower, w.all((*model).disconnect)}
	w.faultAt, w.fault = 10+random.IntN(18), faults[random.IntN(len(faults))]
	err := w.deploy(Options{})
	w.fault = nil
	unwritten := func(m *model) bool { return !m.booting() && m.archives()[0].Index == 0 }
	if err == nil && (isBad || w.anyNode(unwritten)) {
		w.Fatalf("a success without a written archive:\n%s", &w.out)
	}
	w.leaveAlone()
	w.blackOut()
	w.leaveAlone()
	w.configure(good)
	w.must(w.deploy(Options{}))
	w.expectSettled()
}

func TestAMemberThatHasMovedKeepsItsNewStoreThroughAPowerCut(t *testing.T) {
	deployed(t, func(w *world) {
		w.configure("store = '/mnt/new'\n")
		var cutAfterTwo func()
		cutAfterTwo = func() {
			if len(w.did(remote.Restart)) == 2 {
				w.blackOut()
			} else {
				w.faultAt, w.fault = w.faultAt+1, cutAfterTwo
			}
		}
		w.faultAt, w.fault = 1, cutAfterTwo
		w.failsWith(errLost.Error())
		w.shows("move the store from /var/lib/holdfast to /mnt/new")
		w.leaveAlone()
		got := []string{w.node("n1").storeDir, w.node("n2").storeDir, w.node("n3").storeDir}
		if !slices.Equal(got, []string{"", "/mnt/new", "/mnt/new"}) {
			t.Errorf("the nodes use %q", got)
		}
		w.configure("")
		w.refused(Options{}, "n2: /var/lib/holdfast has files already")
	})
}

func TestAnArchiveThatCannotBeWrittenIsTakenBack(t *testing.T) {
	for _, keys := range []string{"archive.dir = '/srv/unwritable'\n", "archive.url = 's3://unwritable'\n"} {
		deployed(t, func(w *world) {
			w.configure(keys)
			w.failsWith("has not written its archive", "access denied", "all machines have their old files")
			w.configure("archive.dir = '/srv/locked'\n")
			w.refused(Options{DryRun: true}, "the service cannot write archive.dir /srv/locked")
		})
	}
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.configure("ram_disk_mb = 64\narchive.dir = '/srv/unwritable'\n")
		w.failsWith("access denied", "the machines keep the new files")

		// The fault blocks no other change, and shows until it is repaired.
		w.write("nats.conf", "# more users\n")
		w.failsWith("access denied", "did not work before")
		if len(w.did(remote.Confirm)) != len(memberNames) {
			t.Errorf("the changes: %v", w.changes)
		}
		w.refused(Options{DryRun: true}, "access denied")
		w.configure(ramDiskKeys)
		w.must(w.deploy(Options{}))
	})
}

func TestADeadBoxOrABrokenArchiveStopsNoOtherSite(t *testing.T) {
	withShops(t, 4, func(s *shops) {
		dead := s.all[0].node("n3")
		dead.unreachable, dead.atStart, dead.loaded = true, nil, nil
		s.all[1].set("archive.url = 's3://unwritable'\n")
		s.all[1].wipe()
		s.all[1].all(func(m *model) { clear(m.files) })()
		s.all[1].failsWithOptions(Options{AllowLoss: true}, "access denied")

		s.program = "the next program"
		s.expect(Options{DryRun: true}, Refused, Planned, Planned, Planned)
		s.contains(s.out.String(), "shop-0 IS LEFT OUT:", "n3 is not connected")
		late := s.all[2].node("n3")
		s.expect(Options{Confirm: func(string) bool {
			late.unreachable, late.atStart, late.loaded = true, nil, nil
			return true
		}}, Refused, Unhealthy, Refused, Deployed)
		if s.all[0].crossed()+s.all[2].crossed() > 0 {
			t.Error("a site that cannot restart has got the release")
		}
	})
}

func TestARestartThatOnlyTheReloadShowsStopsNoOtherSiteEither(t *testing.T) {
	withShops(t, 2, func(s *shops) {
		s.each(func(p *shop) {
			dead := p.node("n3")
			dead.unreachable, dead.atStart, dead.loaded = true, nil, nil
		})
		s.all[0].set("store_limit_mb = 99\n")
		s.all[1].write("nats.conf", "# more users\n")
		results, _ := s.deploy(Options{})
		if results.Sites[0].Outcome != Refused || results.Sites[1].Outcome != Partial || limit(s.all[0].node("n1").files) != "" {
			t.Errorf("got:\n%s", results)
		}
	})
}

func TestABuildThatDiesLaterReachesOneSiteAndIsTakenBack(t *testing.T) {
	withShops(t, 3, func(s *shops) {
		const soak = 2 * time.Minute
		s.program = dyingProgram
		results := s.expect(Options{Soak: soak}, Failed, NotStarted, NotStarted)
		s.contains(results.Sites[0].Detail, "the node has ended 45s after", "the journal of", "all machines have their old files")
		if !s.all[0].isDone("program") {
			t.Error("the first site does not have its old program")
		}

		s.program = "the next program"
		began := time.Now()
		s.expect(Options{Soak: soak}, Deployed, Deployed, Deployed)
		if took := time.Since(began); took < soak || took >= 2*soak {
			t.Errorf("the run took %v, want one soak of %v", took, soak)
		}
	})
}

func TestALimitThatARollbackCannotLowerIsNamedAndBlocksNothing(t *testing.T) {
	const refusal = `the definition of stream "ORDERS" is not applied: the new max_age would remove stored messages; correct it, or add allow_shrink = true`
	lowers := func(to string, messages int) forecast.Report {
		return forecast.Report{Refused: []forecast.Entry{{
			Text: fmt.Sprintf("%s\n  max_age: \"60d\" -> %q", refusal, to), Cause: forecast.Lowering,
			Amount: fmt.Sprintf("\n  the stream has %d messages", messages),
		}}}
	}
	deployed(t, func(w *world) {
		w.configure(orders)
		w.must(w.deploy(Options{}))
		w.configure(strings.Replace(orders, "30d", "60d", 1) + "store_limit_mb = " + failingLimit + "\n")
		w.cluster = cluster{forecast: pendingOrders(forecast.Update), outstanding: lowers("30d", 5)}
		w.failsWith("all machines have their old files", "these changes stay too", `max_age: "60d"`)

		w.configure(orders)
		w.write("nats.conf", "# more users\n")
		w.cluster.forecast = lowers("30d", 6)
		w.must(w.deploy(Options{}))
		w.shows("the cluster keeps these higher limits", `max_age: "60d"`)

		w.configure(strings.Replace(orders, "30d", "20d", 1))
		w.cluster.forecast = lowers("20d", 7)
		w.refused(Options{}, refusal)
	})
}
