package deploy

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/site"
)

func (m *model) content(name string) string {
	return string(m.files[plan.ConfigDirectory+name].Content)
}

// putDeployed gives a machine a file as a deployment of release 0.5 does.
func (m *model) putDeployed(name, content string) {
	path := plan.ConfigDirectory + name
	m.put(path, content)
	m.record.Files[path] = []string{m.files[path].Hash}
}

func (w *world) reachOnly(names string) {
	w.all(func(m *model) { m.unreachable = !strings.Contains(names, m.name) })()
}

func TestADirectoryOfRelease05IgnoresItsKeysOnceItHasAHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := deployedByRelease(t, "0.5")
		w.must(w.deploy(Options{}))
		if !strings.Contains(w.read(".gitignore"), "/authority/") {
			t.Error("git would take the authority's key")
		}
	})
}

func TestInitRefusesTheHistoryOfAnotherSite(t *testing.T) {
	w := &world{T: t, dir: t.TempDir()}
	w.write(site.HistoryFile, historyTitle)
	layout, err := site.NewLayout("edge", true, false, []string{"n1=n1.test"})
	w.must(err)
	err = site.Create(w.dir, layout, []byte(rand.Text()), time.Now())
	if err == nil || !strings.Contains(err.Error(), site.HistoryFile) || w.read(site.HistoryFile) != historyTitle {
		t.Errorf("got %v", err)
	}
}

func TestAForkIsAConflict(t *testing.T) {
	securelyDeployed(t, func(w *world) {
		revoked := w.read(site.SharedFile)
		w.add(site.SharedFile, eve)
		w.must(w.deploy(Options{}))
		ours, outdated := w.dir, w.copyTo(w.TempDir(), false)
		w.reachOnly("n1 n2")
		w.write(site.SharedFile, revoked)
		w.failsWith("unreachable")
		w.dir = outdated
		w.reachOnly("n3")
		w.add(site.SharedFile, "# theirs\n")
		w.failsWith("unreachable")

		w.dir = ours
		w.refused(Options{Fetch: true}, "n3 has missed this directory's deployment to n1")
		w.reachOnly("n1 n2 n3")
		w.refused(Options{Fetch: true}, "n1 and n3 have different versions")
		w.must(w.deploy(Options{Fetch: true, From: "n1.test"}))
		w.said("site.toml.n3~")
		w.must(w.deploy(Options{}))
		if w.node("n3").content(site.SharedFile) != revoked {
			t.Error("the revoked user is back")
		}
	})
}

func TestADirectoryWithoutTheAuthorityKeyDeploysWhileAMachineIsDead(t *testing.T) {
	for _, kind := range []string{"clone", "rebuilt"} {
		securelyDeployed(t, func(w *world) {
			revoked, key := w.read(site.SharedFile), w.read("n3/nats.key")
			w.add(site.SharedFile, eve)
			w.must(w.deploy(Options{}))
			w.reachOnly("n1 n2")
			copied := w.TempDir()
			if kind == "clone" {
				w.copyTo(copied, true)
			}
			w.dir = copied
			w.refused(Options{Fetch: true, From: "n1.test"}, "incomplete")
			if kind == "rebuilt" {
				w.said("can deploy again")
			}
			w.nodes["n4.test"] = &model{world: w, name: "n4", unreachable: true}
			w.write(site.SharedFile, strings.Replace(revoked, `"n3.test" },`, `"n3.test" }, { name = "n4", host = "n4.test" },`, 1))
			w.refused(Options{}, "n4 needs a new certificate")
			delete(w.nodes, "n4.test")

			w.write(site.SharedFile, revoked)
			w.failsWith("unreachable")
			if w.node("n1").content(site.SharedFile) != revoked {
				t.Fatalf("%s: the user was not revoked", kind)
			}
			w.write(site.SharedFile, strings.Replace(revoked, `"n3.test" },`, `"n3.test", leaving = true },`, 1))
			w.must(w.deploy(Options{DryRun: true})) // the model's cluster removes no member

			w.write(site.SharedFile, revoked)
			w.reachOnly("n1 n2 n3")
			w.refused(Options{}, "deploy --fetch")
			w.must(w.deploy(Options{Fetch: true}))
			w.must(w.deploy(Options{}))
			if n3 := w.node("n3"); n3.content(site.SharedFile) != revoked || n3.content(site.KeyFile) != key {
				t.Errorf("%s: the machine that came back has the wrong files", kind)
			}
		})
	}
}

func TestARebuiltDirectorySaysThatItCannotDeploy(t *testing.T) {
	securelyDeployed(t, func(w *world) {
		w.node("n3").wipe()
		w.dir = w.TempDir()
		w.refused(Options{Fetch: true, From: "n1.test"}, "incomplete")
		w.said("cannot deploy yet: member n3 needs a new certificate")
	})
}

func TestMachinesOfRelease05ShowWhichFilesTheyShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := deployedByRelease(t, "0.5")
		w.all(func(m *model) {
			m.putDeployed(site.SharedFile, "backup_recipients_file = \"backup.recipients\"\n"+m.content(site.SharedFile))
			m.putDeployed(site.ConfigFile, strings.Replace(m.content(site.ConfigFile), `"site.toml"`, `"site.toml", "local.toml"`, 1))
			m.putDeployed("backup.recipients", "first")
			m.putDeployed("local.toml", "# "+m.name)
			m.putDeployed("notes/unnamed.txt", "for all")
			m.putDeployed("clients/ca.pem", "for all")
		})()
		w.node("n2").putDeployed(site.NATSFile, "# its own")
		w.dir = w.TempDir()
		w.must(w.deploy(Options{Fetch: true, From: "n1.test"}))
		w.said("n2/nats.conf differs")
		w.write("backup.recipients", "second")
		w.write(site.NATSFile, "# shared")
		w.must(w.deploy(Options{}))
		for _, m := range w.nodes {
			wanted := map[string]string{
				"backup.recipients": "second", "local.toml": "# " + m.name, "notes/unnamed.txt": "for all", "clients/ca.pem": "for all", site.NATSFile: "# shared",
			}
			if m.name == "n2" {
				wanted[site.NATSFile] = "# its own"
			}
			for name, want := range wanted {
				if got := m.content(name); got != want {
					t.Errorf("%s has %q in %s, want %q", m.name, got, name, want)
				}
			}
		}
	})
}

func TestWhateverIsDeployedCanBeFetched(t *testing.T) {
	securelyDeployed(t, func(w *world) {
		shared := w.read(site.SharedFile)
		w.must(writeFile(filepath.Join(w.dir, ".shared/common.toml"), nil, 0o600))
		w.write(site.SharedFile, "include = [\".shared/common.toml\"]\n"+shared)
		w.refused(Options{}, "common.toml is hidden")
		w.write(site.SharedFile, shared)

		w.must(writeFile(filepath.Join(w.dir, "n1/clients/ca.pem"), []byte("its own"), 0o600))
		w.must(w.deploy(Options{}))
		w.must(w.deploy(Options{Fetch: true}))
		n1 := w.node("n1")
		n1.record.Shared = append(n1.record.Shared, plan.ConfigDirectory+"clients/ca.pem")
		w.dir = w.TempDir()
		w.refused(Options{Fetch: true, From: "n1.test"}, "no directory may have")
	})
}

func TestTakingOverKeepsTheKeysAndEditsOfKnownMachines(t *testing.T) {
	securelyDeployed(t, func(w *world) {
		w.node("n2").put(plan.ConfigDirectory+site.NATSFile, "# edited\n")
		w.refused(Options{TakeOver: true}, "--overwrite")
		w.must(w.deploy(Options{TakeOver: true, Overwrite: true}))

		w.must(os.Remove(filepath.Join(w.dir, "n1", plan.RecordName)))
		w.write(site.SecretFile, "an older secret that is long enough")
		w.refused(Options{TakeOver: true}, "has a cluster.secret that this copy of the directory has not seen")
	})
}

func TestAFetchDoesWithoutADeadLeavingMember(t *testing.T) {
	securelyDeployed(t, func(w *world) {
		w.write(site.SharedFile, strings.Replace(w.read(site.SharedFile), `"n3.test" },`, `"n3.test", leaving = true },`, 1))
		w.reachOnly("n1 n2")
		w.must(w.deploy(Options{Fetch: true}))
		w.reachOnly("")
		w.refused(Options{Fetch: true}, "n3 (n3.test) is unreachable")
	})
}

// keepOldKeys deploys keys that no setting names, as after a change of the store key. Git ignores one only by its own line.
func (w *world) keepOldKeys() (names []string) {
	names = []string{"previous-store.secret", "key-of-2026"}
	w.add(".gitignore", "key-of-2026\n")
	for _, name := range names {
		w.write("n2/"+name, "the old "+name)
	}
	w.must(w.deploy(Options{}))
	return names
}

func TestACloneFetchesTheKeysThatNoSettingNames(t *testing.T) {
	securelyDeployed(t, func(w *world) {
		w.write("n2/notes.txt", "git has this file")
		keys := w.keepOldKeys()
		w.dir = w.copyTo(w.TempDir(), true)
		w.must(os.Remove(filepath.Join(w.dir, "n2/key-of-2026")))
		w.must(os.Remove(filepath.Join(w.dir, "n2/notes.txt")))
		w.must(w.deploy(Options{Fetch: true, From: "n1.test"}))
		w.must(w.deploy(Options{}))
		for _, name := range keys {
			if w.node("n2").content(name) != "the old "+name {
				t.Errorf("the machine has lost %s:\n%s", name, &w.out)
			}
		}
		if w.node("n2").content("notes.txt") != "" {
			t.Error("the fetch has undone the deletion of a file that is no secret")
		}
	})
}

func TestOnlyACopyThatHasSeenAKeyRemovesIt(t *testing.T) {
	securelyDeployed(t, func(w *world) {
		first, second := w.dir, w.copyTo(w.TempDir(), false)
		w.keepOldKeys()
		w.dir = w.copyTo(second, true) // a pull brings the history, but no keys
		w.refused(Options{}, "has a previous-store.secret that this copy of the directory has not seen")

		w.dir = first
		w.must(os.Remove(filepath.Join(w.dir, "n2/previous-store.secret")))
		w.must(w.deploy(Options{}))
		if w.node("n2").content("previous-store.secret") != "" {
			t.Error("the machine still has the key")
		}
	})
}
