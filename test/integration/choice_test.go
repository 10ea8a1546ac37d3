package integration

import (
	"fmt"
	"os"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"holdfast/test/testdisk"
	"holdfast/test/tier"
)

const archivedStream = archiveTable + "[[stream]]\nname = \"S\"\nsubjects = [\"s\"]\n"

// archivedSite has members with archives, and one stream. The archive of n1 may be on a disk that can fail.
type archivedSite struct {
	*cluster
	t         *testing.T
	leader    *node
	lastWrite time.Time
}

func newArchivedSite(t *testing.T) *archivedSite {
	requireHoldfast(t)
	t.Parallel()
	return &archivedSite{t: t}
}

// begin starts the site, and stores five messages. prepare may change the nodes first.
func (s *archivedSite) begin(prepare func()) {
	s.cluster = newRAMDiskCluster(s.t, 3).configureAll(s.t, "", archivedStream)
	prepare()
	s.returnWith(0)
	s.awaitLastWrite(s.nodes) // an archive has no state from before its first base
	s.publish(5, s.nodes...)
}

// beginOnDisk is begin with the archive of n1 on a disk whose operations the rule may refuse or delay.
func (s *archivedSite) beginOnDisk(rule func(testdisk.Operation) syscall.Errno) *testdisk.Disk {
	disk := diskForTests(s.t)
	must(s.t, os.Mkdir(disk.Path("archive"), 0o700))
	disk.Fail(rule)
	s.begin(func() { must(s.t, os.Symlink(disk.Path("archive"), s.nodes[0].path("archive"))) })
	return disk
}

// readOnlyWhile is the rule of a disk that refuses all changes while the flag is set.
func readOnlyWhile(worn *atomic.Bool) func(testdisk.Operation) syscall.Errno {
	return func(o testdisk.Operation) syscall.Errno {
		if worn.Load() && o.Kind != "read" {
			return syscall.EROFS
		}
		return 0
	}
}

// publish returns when the archives of those nodes have the messages.
func (s *archivedSite) publish(count int, archivers ...*node) {
	sensor := newClient(s.t, archivers[0])
	for range count {
		sensor.mustPublish("s", "reading")
	}
	stream, err := sensor.js.Stream(sensor.ctx, "S")
	must(s.t, err)
	s.lastWrite = stream.CachedInfo().State.LastTime
	s.awaitLastWrite(archivers)
}

func (s *archivedSite) awaitLastWrite(archivers []*node) {
	for _, n := range archivers {
		eventually(s.t, readyLimit, "the archive lags", func() error { return n.hasArchivedUpTo(s.lastWrite) })
	}
}

func (s *archivedSite) shutDown(nodes ...*node) {
	for _, n := range nodes {
		n.stop(s.t)
		n.wipe(s.t)
	}
}

func (s *archivedSite) cutPower(nodes ...*node) {
	for _, n := range nodes {
		n.kill(s.t)
		n.wipe(s.t)
	}
}

func (s *archivedSite) returnWith(messages int) {
	s.t.Helper()
	s.leader = s.startFormed(s.t)
	wantWords(s.t, newClient(s.t, s.leader).api("STREAM.INFO.S", ""), fmt.Sprintf(`"messages":%d,`, messages))
}

func (s *archivedSite) restore(n *node, moment time.Time) {
	n.command(s.t, 0, "restore", "--archive", n.path("archive"), "--time", moment.Format(time.RFC3339Nano))
}

// Both remedies in the status are tried: the same restore again, and the way back.
func TestPowerFailureAfterARestoreDoesNotUndoIt(t *testing.T) {
	tier.Long(t)
	s := newArchivedSite(t)
	s.begin(func() {})
	moment := s.lastWrite
	s.publish(5, s.nodes...)
	loseRestore := func() {
		s.shutDown(s.nodes...)
		s.restore(s.nodes[1], moment)
		s.nodes[1].wipe(t)
		for _, n := range s.nodes {
			n.start(t)
		}
		for _, n := range s.nodes {
			n.wantStatusText(t, "repeat the restore", true)
		}
		s.shutDown(s.nodes...)
	}
	loseRestore()
	s.nodes[0].command(t, 0, "restore", "--archive", s.nodes[0].path("archive"))
	s.returnWith(10)
	loseRestore()
	s.restore(s.nodes[1], moment)
	s.returnWith(5)
	s.shutDown(s.nodes...)
	s.returnWith(5)
}

// n1 has the best archive, with an orderly stop, and can write neither there nor in its record.
func TestSiteReturnsFromAReadOnlyArchive(t *testing.T) {
	tier.Long(t)
	s := newArchivedSite(t)
	var worn atomic.Bool
	s.beginOnDisk(readOnlyWhile(&worn))
	s.cutPower(s.nodes[1:]...)
	s.shutDown(s.nodes[0])
	worn.Store(true)
	for _, name := range []string{"holdfast.toml.record", "holdfast.toml.archived-stop"} { // not even root can replace a directory
		must(t, os.RemoveAll(s.nodes[0].path(name)))
		must(t, os.Mkdir(s.nodes[0].path(name), 0o700))
	}
	s.returnWith(5)
	s.leader.wantStatusText(t, "after a blackout", true)
}

// The disk of n1 hangs from its first operation of one kind on. A read hangs only once n1 has been chosen as the founder.
func TestSiteReturnsBesideAFrozenArchive(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, kind := range []string{"create", "read"} {
		t.Run(kind, func(t *testing.T) {
			s := newArchivedSite(t)
			var frozen, hung atomic.Bool
			var thaw sync.WaitGroup
			thaw.Add(1)
			defer thaw.Done()
			disk := s.beginOnDisk(func(o testdisk.Operation) syscall.Errno {
				if frozen.Load() && o.Kind == kind && path.Base(o.Path) != "stopped" {
					hung.Store(true)
					thaw.Wait()
				}
				return 0
			})
			s.cutPower(s.nodes[1:]...)
			s.shutDown(s.nodes[0])
			for _, file := range archivedFiles(t, s.nodes[0]) {
				must(t, disk.DropCache(strings.TrimPrefix(file, s.nodes[0].folder+"/")))
			}
			frozen.Store(true)
			s.returnWith(5)
			check(t, "the disk has hung", hung.Load(), true)
		})
	}
}

// The abandoned archive has a lineage that the restored log lacks, and the higher epoch.
func TestAbandonedArchiveNeverWins(t *testing.T) {
	tier.Long(t)
	s := newArchivedSite(t)
	var worn atomic.Bool
	s.beginOnDisk(readOnlyWhile(&worn))
	moment := s.lastWrite
	for range 3 {
		s.shutDown(s.nodes...)
		s.returnWith(5)
	}
	s.publish(5, s.nodes...)
	s.cutPower(s.nodes...)
	worn.Store(true)
	s.restore(s.nodes[0], moment)
	s.returnWith(5)
	s.publish(0, s.nodes[1:]...)
	s.cutPower(s.nodes...)
	s.returnWith(5)
}

func TestNewerArchivesWinOverASurvivingStore(t *testing.T) {
	tier.Long(t)
	s := newArchivedSite(t)
	s.begin(func() {})
	s.nodes[2].stop(t)
	s.publish(100, s.nodes[:2]...)
	s.shutDown(s.nodes[:2]...)
	s.returnWith(105)
	s.leader.wantStatusText(t, "no acknowledged write is lost", true)
}

// Each release is the founder once, because the first name wins among equal archives.
func TestSiteOfTwoReleasesReturnsFromItsArchives(t *testing.T) {
	tier.Long(t)
	s := newArchivedSite(t)
	s.begin(func() { s.nodes[0].program = previousRelease(t) })
	s.cutPower(s.nodes...)
	s.returnWith(5)
	s.nodes[0].stop(t)
	s.publish(5, s.nodes[1:]...)
	s.nodes[0].wipe(t)
	s.shutDown(s.nodes[1:]...)
	s.returnWith(10)
}

// The copy is electable, so no founding compares it with the archive. After a crash, the record cannot expose it either.
func TestOlderCopyOfAStoreIsNotHealthyBesideItsArchive(t *testing.T) {
	tier.Long(t)
	s := newArchivedSite(t)
	s.cluster = newCluster(t, 1).configureAll(t, "", archivedStream)
	n := s.nodes[0]
	s.returnWith(0)
	s.publish(5, n)
	n.pause(t)
	must(t, os.CopyFS(n.path("copy"), os.DirFS(n.store())))
	n.resume(t)
	s.publish(5, n)
	s.cutPower(n)
	must(t, os.Rename(n.path("copy"), n.store()))
	s.returnWith(5)
	n.wantStatusText(t, "that this cluster lacks", true)
}

// The new machine has neither a record nor an archive from before the restore.
func TestLostRestoreOnANewMachineIsNoEmptySite(t *testing.T) {
	tier.Long(t)
	s := newArchivedSite(t)
	s.cluster = newCluster(t, 1).configureAll(t, "", archivedStream)
	s.returnWith(0)
	s.publish(5, s.nodes...)
	s.shutDown(s.nodes...)
	source := s.nodes[0].path("archive")

	s.cluster = newCluster(t, 1).configureAll(t, "", archivedStream)
	n := s.nodes[0]
	n.command(t, 0, "restore", "--archive", source)
	n.wipe(t)
	n.start(t)
	n.wantStatusText(t, "repeat the restore", true)
	s.shutDown(n)
	n.command(t, 0, "restore", "--archive", source)
	s.returnWith(5)

	s.shutDown(n)
	must(t, os.RemoveAll(n.path("archive")))
	s.returnWith(0) // the member has served since, so it no longer waits
}

func TestACopyOfARestoredStoreIsNoSecondRestore(t *testing.T) {
	tier.Long(t)
	s := newArchivedSite(t)
	s.cluster = newCluster(t, 1).configureAll(t, "", archivedStream)
	n := s.nodes[0]
	s.returnWith(0)
	s.publish(5, n)
	n.command(t, 0, "backup", "--file", n.path("backup"))
	const warning = "older state than this member has served"
	for _, copied := range []string{"first", "second"} {
		s.shutDown(n)
		n.command(t, 0, "restore", "--file", n.path("backup"))
		must(t, os.CopyFS(n.path(copied), os.DirFS(n.path("store"))))
		s.returnWith(5)
		s.publish(5, n)
		n.wantStatusText(t, warning, false)
	}
	s.shutDown(n)
	must(t, os.CopyFS(n.path("store"), os.DirFS(n.path("first"))))
	s.returnWith(5)
	n.wantStatusText(t, warning, true)
}

func TestARehearsedRestoreDoesNotStopTheNextReturn(t *testing.T) {
	tier.Long(t)
	s := newArchivedSite(t)
	s.begin(func() {})
	n := s.nodes[0]
	store := n.elsewhere
	n.elsewhere = n.path("rehearsal")
	n.configure(t, s.cluster)
	n.command(t, 0, "restore", "--archive", n.path("archive"))
	n.elsewhere = store
	n.configure(t, s.cluster)
	s.cutPower(s.nodes...)
	s.returnWith(5)
}
