package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"holdfast/node/config"
	"holdfast/test/tier"
)

const (
	declaredStream = "[[stream]]\nname = \"S\"\nsubjects = [\"s\"]\n"
	lossWarning    = "this member has served before"
)

// newRecordedSite keeps the records on a disk, because one in RAM proves nothing unused.
func newRecordedSite(t *testing.T, size int, tables string) *cluster {
	requireHoldfast(t)
	t.Parallel()
	dir, err := os.MkdirTemp("/var/tmp", "holdfast-record-")
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if (&config.Config{Store: dir}).StoreInMemory() {
		t.Skip("/var/tmp is in RAM")
	}
	site := newCluster(t, size)
	for _, n := range site.nodes {
		n.settings = fmt.Sprintf("record_dir = %q", filepath.Join(dir, n.name))
	}
	return site.configureAll(t, "", tables)
}

// startAndPublish starts a site, and expects its next message to get a sequence.
func (c *cluster) startAndPublish(t *testing.T, sequence uint64) {
	t.Helper()
	sensor := newClient(t, c.startFormed(t))
	check(t, "sequence", sensor.mustPublish("s", "reading").Sequence, sequence)
}

func TestAnUndoneRestoreNeverReturns(t *testing.T) {
	tier.Long(t)
	site := newRecordedSite(t, 3, archiveTable+declaredStream)
	first := site.nodes[0]
	site.startAndPublish(t, 1)
	first.command(t, 0, "backup", "--file", first.path("backup"))
	for range 3 {
		newClient(t, first).mustPublish("s", "reading")
	}
	for _, n := range site.nodes {
		n.stop(t)
		must(t, os.Rename(n.store(), n.path("old")))
	}
	first.command(t, 0, "restore", "--file", first.path("backup"))
	site.startAndPublish(t, 2)
	site.awaitArchives(t)
	for _, n := range site.nodes {
		n.stop(t)
		n.wipe(t)
	}

	present := site.nodes[1:] // the first member misses the undoing
	for _, n := range present {
		must(t, os.Rename(n.path("old"), n.store()))
		n.start(t)
	}
	for _, n := range present {
		n.command(t, 0, "health", "--wait", readyLimit.String())
		n.wantStatusText(t, "archive (dir): up to ", true)
		newClient(t, n).mustPublish("s", "reading")
	}
	for _, n := range present {
		n.stop(t)
		n.wipe(t)
	}
	site.startAndPublish(t, 7)
}

func TestRestoreAsksWhichHistoryAfterALoss(t *testing.T) {
	site := newRecordedSite(t, 1, declaredStream)
	n := site.nodes[0]
	backUp := func() { n.command(t, 0, "backup", "--dir", n.path("backups"), "--keep", "1", "--accept-wiped") }
	site.startAndPublish(t, 1)
	backUp()
	n.stop(t)
	n.wipe(t)
	site.startFormed(t).wantStatusText(t, lossWarning, true)
	backUp()
	backUp()
	n.stop(t)
	n.wipe(t)
	refusal := n.command(t, 1, "restore", "--dir", n.path("backups"))
	wantWords(t, refusal, "--backup 000003-chain2", "--backup 000001-chain1", " UTC, streams: 1, messages: 1, ", "messages: 0, ")
	wantWords(t, n.command(t, 0, "restore", "--dir", n.path("backups"), "--list"), "; streams: 1, messages: 1\n", "messages: 0\n")
	n.command(t, 0, "restore", "--dir", n.path("backups"), "--backup", regexp.MustCompile(`000001-\S+`).FindString(refusal))
	site.startAndPublish(t, 2)
	backUp()
	n.wantStatusText(t, lossWarning, false)
}

func TestRestoreAsksWhichHistoryAfterADrill(t *testing.T) {
	for _, flag := range []string{"--dir", "--archive"} {
		t.Run(flag, func(t *testing.T) {
			site := newRecordedSite(t, 1, archiveTable+declaredStream)
			n, backups, archive := site.nodes[0], t.TempDir(), t.TempDir()
			serve := func(sequence uint64) {
				site.startAndPublish(t, sequence)
				site.awaitArchives(t)
				n.command(t, 0, "backup", "--dir", backups)
				n.stop(t)
			}
			serve(1)
			must(t, os.Rename(n.store(), n.path("old")))
			n.command(t, 0, "restore", "--dir", backups)
			serve(2)
			fresh := newCluster(t, 1).configureAll(t, "", "").nodes[0] // a new machine has no record of the drill
			wantWords(t, fresh.command(t, 1, "restore", "--dir", backups), "--backup 000002-chain2", "--backup 000001-chain1")
			must(t, os.CopyFS(archive, os.DirFS(n.path("archive")))) // as if the power failed before it got anything else
			n.wipe(t)
			check(t, "the original is called undone", strings.Contains(n.command(t, 1, "restore", "--dir", backups), "undone"), false)
			must(t, os.Rename(n.path("old"), n.store()))
			site.startFormed(t).wantStatusText(t, "if you have undone a restore drill", true)
			later := t.TempDir()
			must(t, os.CopyFS(later, os.DirFS(backups)))
			n.command(t, 0, "backup", "--dir", later)
			n.stop(t)
			n.wipe(t)
			choices := regexp.MustCompile(`000003-.*, the newest\n.*000002-.*, from a restore that was undone`)
			check(t, "the choices have their labels", choices.MatchString(n.command(t, 1, "restore", "--dir", later)), true)

			source := map[string]string{"--dir": backups, "--archive": archive}[flag]
			refusal := n.command(t, 1, "restore", flag, source)
			wantWords(t, refusal, "a restore that was undone")
			choice := regexp.MustCompile(`(--\S+) (\S+) .*before that restore`).FindStringSubmatch(refusal)
			n.command(t, 0, "restore", flag, source, choice[1], choice[2])
			site.startAndPublish(t, 2)
		})
	}
}

func TestABackupNoticesAnImageOfTheStoreAndTheRecord(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	site := newCluster(t, 1).configureAll(t, "", declaredStream)
	n, image, backups := site.nodes[0], t.TempDir(), t.TempDir()
	site.startAndPublish(t, 1)
	n.stop(t)
	must(t, os.CopyFS(image, os.DirFS(n.folder)))
	site.startAndPublish(t, 2)
	n.command(t, 0, "backup", "--dir", backups)
	n.stop(t)
	n.wipe(t)
	for _, name := range []string{"store", "holdfast.toml.record"} {
		must(t, os.Rename(filepath.Join(image, name), n.path(name)))
	}
	site.startAndPublish(t, 2)
	n.command(t, 0, "backup", "--dir", backups)
	n.wantStatusText(t, "which was in the backup of", true)
	n.stop(t)
	n.wipe(t)
	wantWords(t, n.command(t, 1, "restore", "--dir", backups), "several histories")
}

func TestANodeWaitsOnlyForDataThatNobodyHasGivenUp(t *testing.T) {
	site := newRecordedSite(t, 1, declaredStream)
	n := site.startFormed(t)
	move := func(name string) {
		n.elsewhere = n.path(name)
		n.configure(t, site)
	}
	n.stop(t)
	move("second")
	n.command(t, 0, "check")
	site.startAndPublish(t, 1)
	n.wantStatusText(t, lossWarning, false)

	move("third")
	wantWords(t, n.command(t, 1, "check"), "the next start waits")
	n.wantStatusText(t, "next start", true)
	n.command(t, 0, "reload", "--allow-loss")
	n.wantStatusText(t, "next start", false)
	n.stop(t)
	site.startAndPublish(t, 1)
	n.wantStatusText(t, lossWarning, false)

	n.stop(t)
	n.args = append(n.args, "--store", n.path("by-flag"))
	site.startAndPublish(t, 1)
	n.wantStatusText(t, lossWarning, false)
	log, err := os.ReadFile(n.log())
	must(t, err)
	wantWords(t, string(log), "--store names another directory")

	n.stop(t)
	n.wipe(t)
	move("third") // the consent is used up
	wantWords(t, n.command(t, 1, "check"), "the next start waits")
	n.start(t)
	n.wantStatusText(t, "holdfast found --empty", true)
}

func TestASiteGrowsByMachinesThatHaveRunOnce(t *testing.T) {
	tier.Long(t)
	site := newRecordedSite(t, 3, declaredStream)
	for i, n := range site.nodes {
		alone := &cluster{name: site.name, whenLost: site.whenLost, secretFile: site.secretFile, nodes: []*node{n}}
		alone.configureAll(t, "", declaredStream).startFormed(t)
		if i == 0 {
			newClient(t, n).mustPublish("s", "reading")
		}
		n.stop(t)
		if i > 0 {
			n.wipe(t)
		}
	}
	site.configureAll(t, "", declaredStream).startAndPublish(t, 2)
	for _, n := range site.nodes {
		n.wantStatusText(t, "; this warning ", false)
	}
}

func TestANewArchiveOfASiteOnRAMDisksFailsTheCheck(t *testing.T) {
	tier.Long(t)
	site := newRecordedSite(t, 3, "")
	n := site.nodes[0]
	if !(&config.Config{Store: n.store()}).StoreInMemory() {
		t.Skip("the tests run on a disk")
	}
	useArchive := func(n *node, suffix string) {
		recordDir := strings.Split(n.settings, `"`)[1]
		site.stan = fmt.Sprintf("[archive]\ndir = %q\ninterval = \"100ms\"\n", recordDir+suffix) + declaredStream
		n.configure(t, site)
	}
	for _, n := range site.nodes {
		useArchive(n, "-old")
	}
	site.startAndPublish(t, 1)
	site.awaitArchives(t)
	n.command(t, 0, "check")
	useArchive(n, "-new")
	const warning = "after the next boot, the site waits"
	wantWords(t, n.command(t, 1, "check"), warning)
	n.wantStatusText(t, warning, true)
	n.stop(t)
	wantWords(t, n.command(t, 1, "check"), warning)
	n.start(t)
	site.awaitArchives(t)
	n.command(t, 0, "check")

	useArchive(n, "-old") // an older copy by now
	wantWords(t, n.command(t, 1, "check"), "lacks its latest writes")
	n.wantStatusText(t, "lacks its latest writes", true)
}
