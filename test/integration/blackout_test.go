package integration

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// Every machine of a site reboots, and loses its RAM disk. A hub has a source and a mirror of the site's stream.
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
			hub.nodes[0].configure(t, hub)
			u.office = u.start(hub.nodes[0])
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
				u.sensor = newClient(t, leader)
			}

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

			boot("100ms", "no acknowledged write is lost")
			u.publish(10)
			u.awaitCopied(20)
			u.awaitInfo(u.office, "STREAM.INFO.COPY", `"messages":20,`)
			time.Sleep(100*time.Millisecond + 2*time.Second) // what a power failure may lose
			for _, n := range site.nodes {
				n.kill(t)
			}
			for _, n := range site.nodes {
				n.wipe(t)
			}

			boot("100ms", "acknowledged are lost")
			u.publish(10)
			u.awaitInfo(u.sensor, "STREAM.INFO.READINGS", `"messages":30,`)
			u.awaitCopied(30)
			u.awaitInfo(u.office, "STREAM.INFO.COPY", `"messages":30,`)
		})
	}
}

// corruptArchive overwrites every object of a node's archive. Their names still promise the newest state.
func corruptArchive(t *testing.T, n *node) {
	must(t, filepath.WalkDir(n.path("archive"), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasSuffix(path, "stopped") {
			return err
		}
		return os.WriteFile(path, []byte("corrupt"), 0o600)
	}))
}
