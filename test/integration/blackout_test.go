package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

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
