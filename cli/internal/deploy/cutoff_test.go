package deploy

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
	"holdfast/cli/internal/site"
)

// The rule: through the uplink, the plan names a step that is not taken back, and never has it together with a change
// of the uplink or the tunnel.
func TestAStepThatStaysNeverComesWithAChangeOfTheWayIn(t *testing.T) {
	const tunnel, key, ramDisk = "tunnel.ssh_port = 22\n", "store_key_file = 'store.secret'\n", "ram_disk_mb = 64\narchive.dir = '/srv/%s'\n"
	setKeys := func(w *world, text string) {
		for _, name := range memberNames {
			w.write(name+"/store.secret", text)
		}
	}
	emptyArchives := func(w *world) { w.all(func(m *model) { m.archivedAt = time.Time{} })() }
	for name, c := range map[string]struct {
		before, after string
		change        func(*world)
		shown         string
	}{
		"a first key": {"", key, func(*world) {}, "change the key of the store, which is not taken back"},
		"another key": {key, key, func(w *world) { setKeys(w, "second") }, "change the key of the store, which is not taken back"},
		"a store":     {"", "store = '/mnt/new'\n", func(*world) {}, "to /mnt/new, which is not taken back"},
		"an archive":  {fmt.Sprintf(ramDisk, "a"), fmt.Sprintf(ramDisk, "b"), emptyArchives, "/srv/b, which a boot does not take back"},
		"a machine":   {"", "", func(w *world) { delete(w.node("n3").files, plan.ConfigFile) }, "so it is not taken back"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				setKeys(w, "first")
				w.invite("first", tunnel+c.before)
				w.must(w.deploy(Options{}))
				c.change(w)
				for _, way := range [][2]string{{"second", tunnel}, {"first", "tunnel.ssh_port = 2222\n"}, {"first", "tunnel.ssh_ports = { n2 = 2222 }\n"}, {"first", ""}} {
					w.invite(way[0], way[1]+c.after)
					if err := w.deployVia("program", Options{}); !strings.Contains(fmt.Sprint(err), "for good; deploy one after the other") || len(w.changes) > 0 {
						t.Errorf("with %q: got %v after %v", way, err, w.changes)
					}
					w.must(w.deploy(Options{DryRun: true})) // direct ssh does not depend on it
				}
				w.invite("first", tunnel+c.after)
				w.must(w.deployVia("program", Options{DryRun: true}))
				w.shows(c.shown, "If the uplink does not return")
			})
		})
	}
}

func TestAnUnconfirmedChangeTakesNoChangeOfTheWayInOnTop(t *testing.T) {
	invited(t, func(w *world) {
		w.node("n2").trial = plan.Trial{ID: "interrupted", State: plan.Pending}
		w.invite("second", "")
		if err := w.deployVia("program", Options{}); !strings.Contains(fmt.Sprint(err), "finish it with its own files") || len(w.changes) > 0 {
			t.Errorf("got %v after %v", err, w.changes)
		}
	})
}

func TestAHubMovesItsPortOnlyIfTheOperatorNamesItsSites(t *testing.T) {
	const sites = "site = [{ name = 'north' }, { name = 'south' }]\n"
	deployed(t, func(w *world) {
		w.configure(sites + "nats.listen = '0.0.0.0:4222'\nsite_port = {}\n")
		w.must(w.deploy(Options{}))
		w.configure(sites + "nats.listen = '0.0.0.0:4222'\nsite_port.listen = ':7522'\n") // the same port
		w.must(w.deploy(Options{DryRun: true}))
		if strings.Contains(w.out.String(), "table [site_port]") {
			t.Errorf("the plan:\n%s", &w.out)
		}
		for _, keys := range []string{"nats.listen = '0.0.0.0:4223'\n", "site_port.listen = '127.0.0.1:7522'\n", "site_port.listen = '0.0.0.0:7599'\n"} {
			w.configure(sites + keys)
			w.refused(Options{}, "--without north,south")
			w.shows("THIS MAY CUT THESE SITES OFF:\n  north, south: the port for sites moves from :7522 to ")
		}
		w.refused(Options{Without: []string{"north"}}, "--without north,south")
		w.must(w.deploy(Options{Without: []string{"north", "south"}}))
		w.shows("north, south: the port for sites moves")
		w.expectSettled()
	})
}

func TestAHubShowsItsNewAuthorityOnlyIfTheOperatorNamesTheSitesThatLackIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := secureSite(t, "n1=n1.test")
		w.nodes = map[string]*model{"n1.test": {world: w, name: "n1", files: map[string]plan.Found{}}}
		options := Options{OutdatedSites: func(*site.Site) (SiteReasons, error) { return SiteReasons{"south": "it lacks the authority"}, nil }}
		w.must(w.deploy(options))
		s, err := site.Open(w.dir)
		w.must(err)
		_, err = s.AddAuthority(time.Now())
		w.must(err)
		w.must(w.deploy(options))
		_, err = s.SwitchAuthority(noSites)
		w.must(err)
		w.refused(options, "--without south")
		steps, err := s.Plan(time.Now())
		w.must(err)
		w.must(site.Perform(steps)) // as prepare does
		w.refused(options, "--without south")
		options.Without = []string{"south"}
		w.must(w.deploy(options))
		w.shows("THIS MAY CUT THESE SITES OFF:\n  south: it lacks the authority")
		options.Without = nil
		w.must(w.deploy(options))
	})
}

func TestADirectoryKnowsTheSecretsOfItsInterruptedRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldOf(t, []string{"n1"})
		w.configure("store_key_file = 'store.secret'\n")
		secret := filepath.Join("n1", "store.secret")
		w.write(secret, "first")
		w.must(w.deploy(Options{}))

		w.write(secret, "second")
		var cutAfterRestart func()
		cutAfterRestart = func() {
			if len(w.did(remote.Restart)) > 0 {
				w.node("n1").disconnect()
			} else {
				w.faultAt, w.fault = w.faultAt+1, cutAfterRestart
			}
		}
		w.faultAt, w.fault = 1, cutAfterRestart
		if err := w.deploy(Options{}); err == nil || !hasText(w.node("n1").files, "store.secret", "second") {
			t.Fatalf("got %v after %v", err, w.changes)
		}
		w.shows("\n  restart\n") // it has no others

		w.write(secret, "third")
		w.must(w.deploy(Options{}))
		w.expectSettled()
	})
}

func TestTheEndOfALogBeginsWithItsLastCrash(t *testing.T) {
	ordinary := strings.Repeat("serving\n", 12)
	for _, crash := range []string{"panic: boom", "fatal error: out of memory", "holdfast.service: Watchdog timeout (limit 30s)!"} {
		if got := endOf("panic: earlier\n" + ordinary + crash + "\n" + ordinary); got+"\n" != crash+"\n"+ordinary {
			t.Errorf("got %q", got)
		}
	}
	if got := endOf(ordinary); got+"\n" != strings.Repeat("serving\n", journalLines) {
		t.Errorf("got %q", got)
	}
}
