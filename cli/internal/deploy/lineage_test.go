package deploy

import (
	"crypto/rand"
	"flag"
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/site"
	"holdfast/test/tier"
)

// initialized returns a new directory for the world's machines.
func (w *world) initialized() string {
	dir := w.TempDir()
	layout, err := site.NewLayout("edge", true, false, []string{"n1=n1.test n2=n2.test n3=n3.test"})
	w.must(err)
	w.must(site.Create(dir, layout, []byte(rand.Text()), time.Now()))
	return dir
}

// securelyDeployed runs a test on a site from init --secure that serves.
func securelyDeployed(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.dir = w.initialized()
		w.must(w.deploy(Options{}))
		test(w)
	})
}

// copyTo copies the directory's files without links and modes. With git, it leaves out what .gitignore names.
func (w *world) copyTo(to string, git bool) string {
	for path, content := range w.contents() {
		name, _ := filepath.Rel(w.dir, path)
		info, err := os.Stat(path)
		w.must(err)
		ignored := site.IsSecret(name) || info.Name() == plan.RecordName || strings.HasSuffix(name, "~")
		if !info.IsDir() && !(git && ignored) {
			w.must(writeFile(filepath.Join(to, name), []byte(content), 0o644))
		}
	}
	return to
}

func (w *world) add(name, text string) { w.write(name, w.read(name)+text) }

func (w *world) said(words ...string) {
	w.Helper()
	for _, want := range words {
		if !strings.Contains(w.out.String(), want) {
			w.Errorf("the output lacks %q:\n%s", want, &w.out)
		}
	}
}

func (w *world) expectNothingToDo() {
	w.Helper()
	w.must(w.deploy(Options{}))
	if len(w.changes) > 0 {
		w.Errorf("a deployment did %v:\n%s", w.changes, &w.out)
	}
}

func (m *model) wipe() {
	*m = model{world: m.world, name: m.name, files: map[string]plan.Found{}, unreachable: m.unreachable}
}

const eve = "[[user]]\nname = \"eve\"\npassword_hash = \"$2a$hush\"\n"

func TestAnotherDirectoryTakesASiteOverOnlyOnPurpose(t *testing.T) {
	test := func(w *world) {
		owner := w.dir
		w.dir = w.initialized()
		before := w.contents()
		w.refused(Options{}, "set up from another directory")
		w.said("does not know", "admin")
		w.refused(Options{Overwrite: true}, "--take-over")
		w.refused(Options{Fetch: true}, "in an empty directory")
		if !maps.Equal(before, w.contents()) {
			w.Error("the directory has changed")
		}
		w.must(w.deploy(Options{TakeOver: true}))
		w.expectNothingToDo()
		w.dir = owner
		w.refused(Options{}, "set up from another directory")
	}
	securelyDeployed(t, test)
	synctest.Test(t, func(t *testing.T) { test(deployedByRelease(t, "0.5")) })
}

func TestAnOutdatedCopyStopsAndIsBroughtUpToDate(t *testing.T) {
	securelyDeployed(t, func(w *world) {
		revoked := w.read(site.SharedFile)
		w.add(site.SharedFile, eve)
		w.write("n2/old.txt", "old")
		w.must(w.deploy(Options{}))
		first, second := w.dir, w.copyTo(w.TempDir(), false)

		w.nodes["n4.test"] = &model{world: w, name: "n4", files: map[string]plan.Found{}}
		w.write(site.SharedFile, strings.Replace(revoked, `"n3.test" },`, `"n3.test" }, { name = "n4", host = "n4.test" },`, 1))
		w.add("n1/holdfast.toml", "# theirs\n")
		w.must(os.Remove(filepath.Join(w.dir, "n2/old.txt")))
		w.must(w.deploy(Options{}))

		w.dir = second
		w.add("n1/holdfast.toml", "# ours\n")
		w.add(site.NATSFile, "# only ours\n")
		w.write("n2/new.txt", "new")
		for _, options := range []Options{{}, {DryRun: true}, {Overwrite: true}} {
			w.refused(options, "this directory is outdated")
		}
		w.said("eve", "n4")
		w.must(w.deploy(Options{Fetch: true}))
		w.said("n1/holdfast.toml~", "kept ", "n2/old.txt~")
		for name, want := range map[string]string{
			"n1/holdfast.toml": "# theirs\n", "n1/holdfast.toml~": "# ours\n", site.NATSFile: "# only ours\n", "n2/new.txt": "new",
			"n4/nats.key": string(w.node("n4").files[plan.ConfigDirectory+site.KeyFile].Content), site.SharedFile: "\"30d\"\n",
		} {
			if !strings.HasSuffix(w.read(name), want) {
				t.Errorf("%s does not end with %q", name, want)
			}
		}
		w.must(w.deploy(Options{}))
		w.dir = first
		w.refused(Options{}, "this directory is outdated")
	})
}

func TestAnOutdatedCopyOfRelease05Stops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := deployedByRelease(t, "0.5")
		const path = plan.ConfigDirectory + site.NATSFile
		for _, name := range []string{"n1", "n2"} { // as another copy has deployed with release 0.5
			m := w.node(name)
			m.put(path, "max_payload: 2MB\n")
			m.record.Files[path] = []string{m.files[path].Hash}
		}
		w.refused(Options{}, "this directory is outdated")
		w.refused(Options{Fetch: true}, "n1 and n3 have different versions")
		w.must(w.deploy(Options{Fetch: true, From: "n1.test"}))
		w.must(w.deploy(Options{}))
		w.expectSettled()
		if got := string(w.node("n3").files[path].Content); got != "max_payload: 2MB\n" {
			t.Errorf("n3 has %q", got)
		}
	})
}

func TestALostDirectoryIsRebuilt(t *testing.T) {
	test := func(w *world) {
		lost, before := w.dir, w.contents()
		w.dir = filepath.Join(w.TempDir(), "rebuilt")
		w.refused(Options{Fetch: true}, "--from")
		w.must(w.deploy(Options{Fetch: true, From: "n3.test"}))
		w.said("authority/ca.key", "holdfast user password")
		for path, content := range w.contents() {
			name, _ := filepath.Rel(w.dir, path)
			want := before[filepath.Join(lost, name)]
			if content != want && !strings.Contains("/"+name, "/.") && name != site.HistoryFile {
				w.Errorf("%s has %q, want %q", name, content, want)
			}
		}
		w.add(site.SharedFile, eve)
		w.must(w.deploy(Options{}))
		for _, m := range w.nodes {
			for path, found := range m.files {
				source, _ := filepath.Rel(plan.ConfigDirectory, path)
				own, shared := before[filepath.Join(lost, m.name, source)], before[filepath.Join(lost, source)]
				unchanged := string(found.Content) == own || string(found.Content) == shared
				if filepath.IsLocal(source) && unchanged == (source == site.SharedFile) {
					w.Errorf("%s has the wrong %s", m.name, source)
				}
			}
		}
	}
	securelyDeployed(t, func(w *world) {
		w.node("n3").unreachable = true // it falls behind
		w.write("n2/nats.conf", "# its own\n")
		w.add(site.NATSFile, "# later\n")
		w.failsWith("unreachable")
		w.node("n3").unreachable = false
		test(w)
	})
	synctest.Test(t, func(t *testing.T) { test(deployedByRelease(t, "0.5")) })
}

func TestAFileFromOutsideIsFetchedBesideItsPlaceOrIntoTheDirectory(t *testing.T) {
	securelyDeployed(t, func(w *world) {
		common := filepath.Join("..", filepath.Base(w.TempDir()), "common.toml")
		w.write(common, "# first\n")
		w.write(site.SharedFile, fmt.Sprintf("include = [%q]\n%s", common, w.read(site.SharedFile)))
		w.must(w.deploy(Options{}))
		w.node("n2").put(plan.ConfigDirectory+strings.Replace(common, "..", "_parent", 1), "# edited\n")
		w.must(w.deploy(Options{Fetch: true}))
		w.said("outside this directory", "common.toml.n2~")
		if w.read(common) != "# first\n" {
			t.Fatalf("the file of all sites was replaced:\n%s", &w.out)
		}
		w.write(common, w.read(common+".n2~"))
		w.must(w.deploy(Options{}))

		w.dir = filepath.Join(w.TempDir(), "elsewhere")
		w.must(w.deploy(Options{Fetch: true, From: "n1.test"}))
		w.must(w.deploy(Options{}))
		if strings.Count(w.out.String(), "up to date") != len(memberNames) {
			t.Errorf("the rebuilt directory changes the machines:\n%s", &w.out)
		}
	})
}

func TestAGitCloneGetsItsKeysFromTheMachines(t *testing.T) {
	securelyDeployed(t, func(w *world) {
		first, clone := w.dir, w.copyTo(w.TempDir(), true)
		w.dir = clone
		w.refused(Options{}, "deploy --fetch")
		w.must(w.deploy(Options{Fetch: true}))
		w.expectNothingToDo()
		w.must(os.Remove(filepath.Join(clone, site.SecretFile)))
		w.refused(Options{Overwrite: true}, "needs cluster.secret")
		w.must(w.deploy(Options{Fetch: true}))

		// A pull brings the history, but not the new secret.
		w.dir = first
		w.write(site.SecretFile, "another secret that is long enough")
		w.must(w.deploy(Options{}))
		w.dir = w.copyTo(clone, true)
		w.refused(Options{}, "has a cluster.secret that this copy of the directory has not seen")
		w.must(w.deploy(Options{Fetch: true}))
		w.expectNothingToDo()
		if hash := regexp.MustCompile(`[0-9a-f]{16}`).FindString(w.read(site.HistoryFile)); hash != "" {
			t.Errorf("the history has the hash %s", hash)
		}
	})
}

func TestADeploymentThatWasTakenBackOutdatesNoCopy(t *testing.T) {
	deployed(t, func(w *world) {
		first, second := w.dir, w.copyTo(w.TempDir(), false)
		w.setLimit(failingLimit)
		w.failsWith("taken back")
		w.dir = second
		w.setLimit("99")
		w.must(w.deploy(Options{}))
		w.dir = first
		w.refused(Options{}, "this directory is outdated")
	})
}

func TestADeploymentDuringTheQuestionIsNotUndone(t *testing.T) {
	deployed(t, func(w *world) {
		w.add("n1/holdfast.toml", "# ours\n")
		w.refused(Options{Confirm: func(string) bool {
			w.node("n2").record.Lineage = []string{newID()}
			return true
		}}, "its deployment has changed since the plan was made")
	})
}

func TestAnEmptyMachineNeedsWitnesses(t *testing.T) {
	deployed(t, func(w *world) {
		w.node("n1").wipe()
		w.node("n2").unreachable = true // only this machine may have the latest deployment
		w.refused(Options{}, "a machine is empty")
		w.node("n2").unreachable = false
		w.must(w.deploy(Options{}))
		w.expectSettled()
	})
}

func TestMachinesThatAreSetUpOneByOneNeedNoWitnesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.all(func(m *model) { m.unreachable = true })()
		for _, name := range memberNames {
			w.node(name).unreachable = false
			err := w.deploy(Options{})
			if w.node(name).record.ID() == "" {
				t.Fatalf("%s was not set up: %v", name, err)
			}
		}
	})
}

func TestMachinesThatAreAllBehindAreNoticedByTheirPeers(t *testing.T) {
	deployed(t, func(w *world) {
		w.nodes["n4.test"] = &model{world: w, name: "n4", loaded: map[string]plan.Found{}}
		w.refused(Options{}, "has a peer n4 that no file here names")
	})
}

func TestAMemberIsReachedAtItsOwnSSHAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.nodes = map[string]*model{"ssh://pi@gateway:2201": w.node("n1"), "alias": w.node("n2"), "n3.test": w.node("n3")}
		w.write(site.SSHFile, "n1 = \"pi@gateway:2201\"\nn2 = \"alias\"\n")
		w.must(w.deploy(Options{}))
		w.expectSettled()
		for text, want := range map[string]string{`n9 = "a"`: "no member is named", `n1 = "-v"`: "no ssh address", `n1 = 22`: "write a line"} {
			w.write(site.SSHFile, text)
			w.refused(Options{}, want)
		}
	})
	w := secureSite(t, "n1=127.0.0.1")
	w.write(site.SSHFile, `n1 = "alias"`)
	w.refused(Options{}, `set store = "/var/lib/holdfast"`)
	w.write("n1/holdfast.toml", strings.Replace(w.read("n1/holdfast.toml"), `"data"`, `"/var/lib/holdfast"`, 1))
	_, err := openDirectory(w.dir)
	w.must(err)
}

// Every edit adds a line with a new number, and nobody deletes one. So a line that goes was undone unseen.
var editLine = regexp.MustCompile(`# edit \d+\n`)

// workstations use copies of one directory.
type workstations struct {
	*world
	random  *mathrand.Rand
	dirs    []string
	foreign string
	edits   int
}

var directoryRuns = flag.Uint64("directories", 5, "the number of runs with two directories")

func TestNoDirectoryUndoesWhatItHasNotSeen(t *testing.T) {
	tier.Long(t)
	for seed := uint64(10); seed < 10+*directoryRuns; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			securelyDeployed(t, func(w *world) {
				s := &workstations{world: w, random: mathrand.New(mathrand.NewPCG(seed, 0)), foreign: w.initialized()}
				s.dirs = []string{w.dir, w.copyTo(w.TempDir(), false)}
				for range 25 {
					s.act()
				}
				w.all(func(m *model) { m.unreachable = false })()
				for _, dir := range s.dirs {
					w.dir = dir
					w.must(s.fetch())
					w.must(s.deployAndCheck())
				}
			})
		})
	}
}

func (s *workstations) anyNode() *model { return s.node(memberNames[s.random.IntN(len(memberNames))]) }

func (s *workstations) act() {
	i := s.random.IntN(len(s.dirs))
	s.dir = s.dirs[i]
	s.all(func(m *model) { m.unreachable = s.random.IntN(4) == 0 })()
	switch action := s.random.IntN(16); {
	case action < 7:
		s.edits++
		name := []string{site.SharedFile, site.NATSFile, s.anyNode().name + "/holdfast.toml", site.SecretFile}[s.random.IntN(4)]
		s.add(name, fmt.Sprintf("# edit %d\n", s.edits))
		if action < 2 {
			s.faultAt, s.fault = 1+s.random.IntN(20), s.anyNode().disconnect
		}
		_ = s.deployAndCheck()
	case action < 11:
		_ = s.fetch()
	case action == 11:
		s.copyTo(s.dirs[1-i], true) // git makes the other directory like this one
	case action == 12:
		s.dir = s.foreign
		err := s.deploy(Options{})
		if err == nil || len(s.changes) > 0 {
			s.Fatalf("a foreign directory got %v after %v", err, s.changes)
		}
	case action == 13:
		s.all(func(m *model) { m.unreachable = false })()
		s.dir = s.TempDir()
		s.dirs[i] = s.dir
		s.must(s.deploy(Options{Fetch: true, From: s.anyNode().name + ".test"}))
	case action == 14:
		s.all(func(m *model) { m.unreachable = false })()
		s.must(s.fetch())
		s.anyNode().wipe()
		s.must(s.deployAndCheck())
	}
}

// deployAndCheck compares the machines before a deployment and when they have come to rest.
func (s *workstations) deployAndCheck() error {
	before := map[string]map[string]plan.Found{}
	s.all(func(m *model) { before[m.name] = maps.Clone(m.files) })()
	err := s.deploy(Options{})
	s.fault = nil
	s.leaveAlone()
	for name, files := range before {
		now := s.node(name).files
		for path, found := range files {
			s.expectLines(name+":"+path, string(found.Content), string(now[path].Content))
		}
	}
	return err
}

// fetch acts as an operator who reads the output: the lines of each version that it names go into the file. Unless the
// fetch has stopped at a conflict, the operator trusts that no line which the directory has deployed is lost.
func (s *workstations) fetch() error {
	before, trusted := s.contents(), ""
	err := s.deploy(Options{Fetch: true})
	for _, m := range s.nodes {
		known := strings.Contains(before[filepath.Join(s.dir, site.HistoryFile)], m.record.ID())
		if known && !strings.Contains(fmt.Sprint(err), "different versions") {
			for _, found := range m.files {
				trusted += string(found.Content)
			}
		}
	}
	for _, name := range memberNames {
		if strings.Contains(fmt.Sprint(err), "different versions") {
			err = s.deploy(Options{Fetch: true, From: name + ".test"})
		}
	}
	for path, content := range s.contents() {
		if !strings.HasSuffix(path, "~") {
			continue
		}
		s.said(path)
		s.must(os.Remove(path))
		name, _ := filepath.Rel(s.dir, regexp.MustCompile(`(\.n\d)?~$`).ReplaceAllString(path, ""))
		for _, line := range editLine.FindAllString(content, -1) {
			if !strings.Contains(trusted, line) {
				s.add(name, line)
			}
		}
	}
	after := s.contents()
	for path, content := range before {
		if !strings.HasSuffix(path, "~") {
			s.expectLines(path, content, after[path])
		}
	}
	return err
}

func (s *workstations) expectLines(file, before, after string) {
	s.Helper()
	for _, line := range editLine.FindAllString(before, -1) {
		if !strings.Contains(after, line) {
			s.Fatalf("%s has lost %q:\n%s", file, line, &s.out)
		}
	}
}
