package deploy

import (
	"crypto/x509"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
	"holdfast/cli/internal/site"
	"holdfast/internal/sites/hubtrust"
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

// reporting returns the options for a hub whose sites have all sent the same report.
func reporting(trust hubtrust.Trust, without ...string) Options {
	return Options{Without: without, CutOffSites: func(_ *site.Site, change hubtrust.Change) (SiteReasons, error) {
		if reason := change.CutsOff(trust); reason != "" {
			return SiteReasons{"north": reason, "south": reason, "not yet deployed": reason}, nil
		}
		return nil, nil
	}}
}

func TestAHubMovesItsPortOnlyIfTheOperatorNamesItsSites(t *testing.T) {
	const sites = "site = [{ name = 'north' }, { name = 'south' }]\n"
	deployed(t, func(w *world) {
		w.configure(sites + "nats.listen = '0.0.0.0:4222'\nsite_port = {}\n")
		w.must(w.deploy(Options{}))
		w.configure(sites + "nats.listen = '0.0.0.0:4222'\nsite_port.listen = ':7522'\n") // the same port
		old := hubtrust.Trust{Addresses: []string{"n1.test:7522"}}
		w.must(w.deploy(reporting(old)))
		if strings.Contains(w.out.String(), "table [site_port]") {
			t.Errorf("the plan:\n%s", &w.out)
		}
		for _, keys := range []string{"nats.listen = '0.0.0.0:4223'\n", "site_port.listen = '127.0.0.1:7522'\n", "site_port.listen = '0.0.0.0:7599'\n"} {
			w.configure(sites + keys)
			w.refused(reporting(old), "--without north,south")
			w.shows("THIS MAY CUT THESE SITES OFF:\n  north, south: it dials only n1.test:7522, and the hub moves to ")
		}
		prepared := reporting(hubtrust.Trust{Addresses: []string{"n1.test:7522", "n1.test:7599"}})
		prepared.DryRun = true
		w.must(w.deploy(prepared))
		w.refused(reporting(old, "north"), "--without north,south")
		w.must(w.deploy(reporting(old, "north", "south")))
		w.shows("north, south: it dials only")
		w.expectSettled()
	})
}

func TestAHubShowsItsNewAuthorityOnlyIfTheOperatorNamesTheSitesThatLackIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := secureSite(t, "n1=n1.test")
		w.nodes = map[string]*model{"n1.test": {world: w, name: "n1", files: map[string]plan.Found{}}}
		w.write(site.SharedFile, w.read(site.SharedFile)+"[[site]]\nname = 'south'\n")
		options := reporting(hubtrust.Trust{})
		w.must(w.deploy(options))
		s, err := site.Open(w.dir)
		w.must(err)
		_, err = s.AddAuthority(time.Now(), x509.ECDSA)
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
		w.shows("THIS MAY CUT THESE SITES OFF:\n  south: no report shows that it trusts the authority")
		options.Without = nil
		w.must(w.deploy(options))
	})
}

func TestAHubNoticesThatItsSitesLackYourOwnAuthorityOrItsNewHost(t *testing.T) {
	for want, edit := range map[string]func(w, office *world){
		"trusts the authority": func(w, office *world) {
			w.write(site.AuthorityFile, w.read(site.AuthorityFile)+office.read(site.AuthorityFile))
			w.write("n1/nats.pem", office.read("n1/nats.pem"))
			w.write("n1/nats.key", office.read("n1/nats.key"))
		},
		"the hub moves to moved.test:7522": func(w, _ *world) {
			w.write(site.SharedFile, strings.Replace(w.read(site.SharedFile), "n1.test", "moved.test", 1))
			w.nodes["moved.test"] = w.nodes["n1.test"]
			delete(w.nodes, "n1.test")
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := secureSite(t, "n1=n1.test")
			w.nodes = map[string]*model{"n1.test": {world: w, name: "n1", files: map[string]plan.Found{}}}
			w.write(site.SharedFile, w.read(site.SharedFile)+"[[site]]\nname = 'south'\n")
			options := reporting(hubtrust.Trust{Addresses: []string{"n1.test:7522"}})
			w.must(w.deploy(options))
			edit(w, secureSite(t, "n1=n1.test"))
			w.refused(options, "--without south")
			w.shows(want)
		})
	}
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
