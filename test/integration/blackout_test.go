package integration

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/tier"
)

// Every machine of a site reboots, and loses its RAM disk. A hub has a source and a mirror of the site's stream.
// The single node has an encrypted store, and gets a new key while it is off.
func TestASiteOnRAMDisksSurvivesABlackout(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			at := freeAddress(t)
			leaf, site, hub := at.Address(servers.ClientPort), newCluster(t, size), newCluster(t, 1)
			site.include, hub.include = servers.SiteInclude(leaf, ""), servers.HubInclude(leaf, "")
			u := &uplinked{t: t}
			hub.nodes[0].settings = `findings_after = "1s"`
			hub.nodes[0].configure(t, hub)
			u.office = u.start(hub.nodes[0])
			useKeys := func(current, previous string) {
				if size == 1 {
					site.nodes[0].useKeys(t, site, current, previous)
				}
			}
			boot := func(interval, report string) {
				t.Helper()
				for _, n := range site.nodes {
					site.stan = fmt.Sprintf("[archive]\ndir = %q\ninterval = %q\n[[stream]]\nname = \"READINGS\"\nsubjects = [\"readings\"]\n", n.path("archive"), interval)
					n.configure(t, site)
					n.start(t)
				}
				leader := site.waitReady(t)
				s, err := leader.status()
				must(t, err)
				wantWords(t, s.Foundings[len(s.Foundings)-1], report)
				status, lossy := runToEnd(t, nil, "status", "--config", leader.path("holdfast.toml")).output, strings.HasSuffix(report, "are lost")
				if strings.Contains(status, "after a blackout") != lossy || (lossy && strings.HasPrefix(status, "Healthy")) {
					t.Errorf("with %q the status says:\n%s", report, status)
				}
				u.sensor = newClient(t, leader)
			}

			useKeys("first", "")
			boot("1h", "every store was blank") // so only the stop archives the messages
			const origin = `{"name":"READINGS","external":{"api":"$JS.site.API"}}`
			wantWords(t, u.office.api("STREAM.CREATE.ALL", `{"name":"ALL","sources":[`+origin+`]}`), `"did_create":true`)
			wantWords(t, u.office.api("STREAM.CREATE.COPY", `{"name":"COPY","mirror":`+origin+`}`), `"did_create":true`)
			u.publish(10)
			u.awaitCopied(10)
			for _, n := range site.nodes {
				n.stop(t)
				n.wipe(t)
			}
			if size > 1 {
				corruptArchive(t, site.nodes[0])
			}

			useKeys("second", "first")
			boot("100ms", "no acknowledged write is lost")
			u.publish(10)
			u.awaitCopied(20)
			u.awaitInfo(u.office, "STREAM.INFO.COPY", `"messages":20,`)
			time.Sleep(100*time.Millisecond + 2*time.Second) // what a power failure may lose
			archived := archivedFiles(t, site.nodes...)
			copied := 20
			if size == 1 { // the hub gets five more, which no archive keeps
				u.publish(5)
				u.awaitCopied(25)
				u.awaitInfo(u.office, "STREAM.INFO.COPY", `"messages":25,`)
				copied = 25
			}
			for _, n := range site.nodes {
				n.kill(t)
			}
			for _, n := range site.nodes {
				n.wipe(t)
			}
			for _, file := range archivedFiles(t, site.nodes...) {
				if !slices.Contains(archived, file) {
					must(t, os.Remove(file))
				}
			}

			useKeys("second", "")
			boot("100ms", "acknowledged are lost")
			u.publish(10)
			u.awaitInfo(u.sensor, "STREAM.INFO.READINGS", `"messages":30,`)
			u.awaitCopied(copied + 10)
			if size > 1 {
				u.awaitInfo(u.office, "STREAM.INFO.COPY", `"messages":30,`)
				return
			}
			eventually(t, readyLimit, "the stopped mirror is no finding", func() error {
				status := runToEnd(t, nil, "status", "--config", hub.nodes[0].path("holdfast.toml")).output
				if !strings.Contains(status, `mirror "COPY" of account`) || !strings.Contains(status, "nats backup stream") {
					return errors.New(status)
				}
				return nil
			})
			u.awaitInfo(u.office, "STREAM.INFO.COPY", `"messages":25,`)
		})
	}
}

// awaitArchives waits until the archive of each node has all that was acknowledged before the call.
func (c *cluster) awaitArchives(t *testing.T) {
	t.Helper()
	commit := c.waitReady(t).freshStatus(t).Commit
	for _, n := range c.nodes {
		n.awaitArchive(t, "the archive lacks entries", func(s archiveStatus) bool { return s.Index >= commit })
	}
}

func archivedFiles(t *testing.T, nodes ...*node) (files []string) {
	for _, n := range nodes {
		found, err := filepath.Glob(n.path("archive/*/*/[^.]*"))
		must(t, err)
		files = append(files, found...)
	}
	return files
}

// corruptArchive overwrites every object of a node's archive. Their names still promise the newest state.
func corruptArchive(t *testing.T, n *node) {
	for _, file := range archivedFiles(t, n) {
		must(t, os.WriteFile(file, []byte("corrupt"), 0o600))
	}
}

// The base has a backlog that is purged later. A node could not start on it and the entries behind it.
func TestSiteReturnsOnTheStoreThatItRanOn(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	small := func(size int, tables string) *cluster {
		c := newCluster(t, size)
		for _, n := range c.nodes {
			n.settings = "store_limit_mb = 48"
		}
		return c.configureAll(t, "", tables)
	}
	site := small(3, archiveTable)
	sensor := newClient(t, site.startFormed(t))
	s, err := sensor.js.CreateStream(sensor.ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
	must(t, err)
	consumer := sensor.consumer(s, jetstream.ConsumerConfig{Durable: "d", AckPolicy: jetstream.AckExplicitPolicy})
	payload := strings.Repeat("x", 100_000)
	publish := func(count int) {
		for range count {
			sensor.mustPublish("s", payload)
		}
	}
	publish(280)
	site.awaitArchives(t)
	for _, n := range site.nodes { // an archive that was emptied gets a base of all messages
		must(t, os.Rename(n.path("archive"), n.path("old")))
	}
	for _, n := range site.nodes {
		eventually(t, readyLimit, "the backlog is in no base", func() error {
			bases, _ := filepath.Glob(n.path("archive/*/*/start-*"))
			if len(bases) == 0 {
				return errors.New("none")
			}
			return nil
		})
	}
	must(t, s.Purge(sensor.ctx))
	publish(30)
	sensor.acknowledge(sensor.fetch(consumer, 3)...)
	before, position := sensor.info(s).State, sensor.consumerInfo(consumer)
	for _, n := range site.nodes {
		n.stop(t)
		n.wipe(t)
	}

	wantState := func(n *node) {
		t.Helper()
		c := newClient(t, n)
		s, err := c.js.Stream(c.ctx, "S")
		must(t, err)
		consumer, err := s.Consumer(c.ctx, "d")
		must(t, err)
		check(t, "last sequence", s.CachedInfo().State.LastSeq, before.LastSeq)
		check(t, "acknowledged", consumer.CachedInfo().AckFloor.Stream, position.AckFloor.Stream)
		for _, m := range c.fetch(consumer, 27) {
			check(t, "message is intact", string(m.Data()) == payload, true)
		}
		c.mustPublish("s", "after")
	}
	byHand := small(1, "")
	wantWords(t, byHand.nodes[0].command(t, 0, "restore", "--archive", site.nodes[0].path("archive")), "to save space")
	wantState(byHand.startFormed(t))

	// The archives can be read only later. An empty place would not make the members wait, because it is in RAM here.
	for _, n := range site.nodes {
		must(t, os.Rename(n.path("archive"), n.path("unmounted")))
		must(t, os.WriteFile(n.path("archive"), nil, 0o600))
		n.start(t)
	}
	for _, n := range site.nodes {
		n.wantStatusText(t, "waits for its data", true)
	}
	for _, n := range site.nodes {
		n.pause(t)
		must(t, os.Remove(n.path("archive")))
		must(t, os.Rename(n.path("unmounted"), n.path("archive")))
	}
	for _, n := range site.nodes {
		n.resume(t)
	}
	wantState(site.waitReady(t))
}

// A spare is fitted after a power failure. It has just run in another cluster, which may even have the site's name.
func TestSpareMachineBringsNoDataOfItsOwn(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	for _, isNamesake := range []bool{false, true} {
		t.Run(fmt.Sprint("namesake=", isNamesake), func(t *testing.T) {
			t.Parallel()
			site, bench := newCluster(t, 3), newCluster(t, 1)
			bench.name = "bench"
			if isNamesake {
				bench.name = site.name
			}
			for _, c := range []*cluster{site, bench} {
				c.secretFile = filepath.Join(t.TempDir(), "secret")
				must(t, os.WriteFile(c.secretFile, []byte(rand.Text()), 0o600))
				leader := c.configureAll(t, "", archiveTable).startFormed(t)
				sensor := newClient(t, leader)
				_, err := sensor.js.CreateStream(sensor.ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
				must(t, err)
				for range 60 / len(c.nodes) { // the spare has the longer log
					sensor.mustPublish("s", "reading")
				}
				c.awaitArchives(t)
				for _, n := range c.nodes {
					n.kill(t)
					n.wipe(t)
				}
			}
			spare := site.nodes[0]
			must(t, os.RemoveAll(spare.path("archive")))
			must(t, os.Rename(bench.nodes[0].path("archive"), spare.path("archive")))
			foreign := archivedFiles(t, spare)

			for range 2 { // the orderly reboot leaves the warning
				leader := site.startFormed(t)
				wantWords(t, newClient(t, leader).api("STREAM.INFO.S", ""), `"messages":20,`)
				leader.wantStatusText(t, "after a blackout", true)
				for _, n := range site.nodes {
					n.stop(t)
					n.wipe(t)
				}
			}
			kept := archivedFiles(t, spare)
			check(t, "the other archive is left alone", slices.ContainsFunc(foreign, func(file string) bool { return !slices.Contains(kept, file) }), false)
		})
	}
}

func TestRAMDiskWithoutAWorkingArchiveIsNotHealthy(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 1).configureAll(t, "", "\n[archive]\ndir = \"/proc/holdfast\"\n")
	if !(&config.Config{Store: c.nodes[0].store()}).StoreInMemory() {
		t.Skip("the tests run on a disk")
	}
	c.startFormed(t).wantStatusText(t, "a power failure would lose all data", true)
}

// Nothing is published after the archive has gone, so only the stop can notice that.
func TestOrderlyStopWritesAnEmptiedArchiveAgain(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	site := newCluster(t, 1).configureAll(t, "", archiveTable)
	n := site.startFormed(t)
	sensor := newClient(t, n)
	_, err := sensor.js.CreateStream(sensor.ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
	must(t, err)
	sensor.mustPublish("s", "reading")
	site.awaitArchives(t)
	must(t, os.Rename(n.path("archive"), n.path("gone")))
	n.stop(t)
	n.wipe(t)
	wantWords(t, runToEnd(t, nil, "restore", "--archive", n.path("archive"), "--check").output, "complete and intact")

	wantWords(t, newClient(t, site.startFormed(t)).api("STREAM.INFO.S", ""), `"messages":1,`)
	n.wantStatusText(t, "no acknowledged write is lost up to that stop", true)
}
