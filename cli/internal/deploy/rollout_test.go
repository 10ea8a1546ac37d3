package deploy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
	"holdfast/internal/health"
	"holdfast/internal/host/mounts/fate"
)

// world is a site whose machines are models. TestDeploy in systemd has real ones.
type world struct {
	*testing.T
	dir      string
	members  []string
	nodes    map[string]*model // by host
	units    plan.Files        // of the release that deploys
	upgraded bool              // the workstation has a later release than the machines
	out      bytes.Buffer

	cluster cluster
	fates   map[string]fate.Fate // of the paths with that prefix, on all machines

	mu      sync.Mutex
	changes []string // what was done to the machines
	fault   func()   // happens after the change with the number faultAt, before its response
	faultAt int
}

// model is a machine with a node that needs a restart for store_limit_mb, and a second to serve after a start.
// trial_test.go has its way back and its faults.
type model struct {
	*world
	name            string
	files           map[string]plan.Found
	record          plan.Record
	enabled, backup bool
	unreachable     bool
	rejects, fails  bool   // its check fails; its start fails
	rejectsLimit    string // its start fails with this store_limit_mb, and not with failingLimit
	connected       bool
	wayBack
	inbox
	disks

	atStart, loaded map[string]plan.Found // nil while the node does not run
	servesFrom      time.Time
	reloads         uint64
	reloadedAt      time.Time
	staleFor        time.Duration // after a reload, the status still compares the old users
	starts          int
	failed          bool // its last start
	converted       bool // its store has seen convertingLimit
}

const modelStoreBytes = 50 << 20

var memberNames = []string{"n1", "n2", "n3"}

func newWorld(t *testing.T) *world { return newWorldOf(t, memberNames) }

func newWorldOf(t *testing.T, members []string) *world {
	w := &world{T: t, dir: t.TempDir(), members: members, nodes: map[string]*model{}}
	w.write("nats.conf", "# users\n")
	for _, name := range members {
		w.nodes[name+".test"] = &model{world: w, name: name, files: map[string]plan.Found{}}
		w.must(os.Mkdir(filepath.Join(w.dir, name), 0o700))
		w.must(os.Symlink("../nats.conf", filepath.Join(w.dir, name, "nats.conf")))
	}
	w.configure("")
	return w
}

func (w *world) configure(keys string) {
	for _, name := range w.members {
		text := fmt.Sprintf("%sname = %q\n[cluster]\nname = \"edge\"\n", keys, name)
		for _, member := range w.members {
			text += fmt.Sprintf("[[cluster.member]]\nname = %[1]q\nmesh = \"%[1]s.test:7422\"\nroutes = \"%[1]s.test:6222\"\n", member)
		}
		w.write(name+"/holdfast.toml", text)
	}
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatalf("%v\n%s", err, &w.out)
	}
}

func (w *world) write(name, content string) {
	w.must(os.WriteFile(filepath.Join(w.dir, name), []byte(content), 0o600))
}

func (w *world) deploy(options Options) error {
	w.changes = nil
	w.out.Reset()
	options.Directory, options.Timeout, options.Out = w.dir, time.Minute, &terminal{out: &w.out}
	if options.Confirm == nil {
		options.Confirm = func(plan string) bool { fmt.Fprintln(&w.out, plan); return true }
	}
	own := &plan.Release{Name: "1.0.0", Own: true, Arch: "amd64", Files: plan.Files{plan.ProgramFile: plan.NewFile([]byte("program"), 0o755)}}
	maps.Copy(own.Files, w.units)
	if w.upgraded {
		own.Name, own.Files[plan.ProgramFile] = "1.1.0", plan.NewFile([]byte("later program"), 0o755)
	}
	return run(w.Context(), options, []*plan.Release{own}, func(_ context.Context, host string) (machine, error) {
		if w.nodes[host].unreachable {
			return nil, &remote.UnreachableError{Reason: "no route"}
		}
		w.nodes[host].connect()
		return w.nodes[host], nil
	})
}

// refused expects a deployment to fail with these words, and to change no machine.
func (w *world) refused(options Options, words string) {
	w.Helper()
	if err := w.deploy(options); err == nil || !strings.Contains(err.Error(), words) || len(w.changes) > 0 {
		w.Errorf("got %v after the changes %v, want %q and no change", err, w.changes, words)
	}
}

func (w *world) did(action remote.Action) (names []string) {
	for _, change := range w.changes {
		if name, ok := strings.CutSuffix(change, " "+string(action)); ok {
			names = append(names, name)
		}
	}
	return names
}

var errLost = errors.New("the connection has ended")

// change does something to the machine.
func (m *model) change(name string, do func()) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.connected {
		do()
		m.changes = append(m.changes, m.name+" "+name)
		if m.fault != nil && len(m.changes) == m.faultAt {
			fault := m.fault
			m.fault = nil
			fault()
		}
	}
	if !m.connected {
		return errLost
	}
	return nil
}

func (m *model) serves() bool { return m.loaded != nil && !time.Now().Before(m.servesFrom) }

// limit returns the value of store_limit_mb, or "".
func limit(files map[string]plan.Found) string { return setting(files, "store_limit_mb") }

func (m *model) needsRestart() bool {
	differs := func(key string) bool { return setting(m.atStart, key) != setting(m.loaded, key) }
	return slices.ContainsFunc([]string{"store_limit_mb", "store", "archive.url"}, differs)
}

func (m *model) Facts(context.Context) (*plan.Machine, error) {
	facts := &plan.Machine{Arch: "amd64", Enabled: m.enabled, Backups: m.backup, Record: m.record, Trial: m.trial, Files: maps.Clone(m.files), RunningHash: m.atStart[plan.ProgramFile].Hash}
	if program, ok := m.files[plan.ProgramFile]; ok {
		facts.Program, facts.ProgramHash, facts.Version = plan.ProgramFile, program.Hash, "1.0.0"
	}
	return facts, nil
}

func (m *model) Files(context.Context, []string) (map[string]plan.Found, error) {
	return maps.Clone(m.files), nil
}
func (m *model) Journal(context.Context) (string, error) { return "the journal of " + m.name, nil }

func (m *model) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.disconnect()
}

func (m *model) Service(context.Context, []string) (plan.Service, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.connected {
		return plan.Service{}, errLost
	}
	if m.loaded == nil {
		return plan.Service{Failed: m.failed}, nil
	}
	status := &plan.Status{Name: m.name, Cluster: "edge", Role: "follower", Serving: m.serves(), Reloads: new(m.reloads), Problems: m.cluster.problems}
	if time.Since(m.reloadedAt) < m.staleFor {
		status.Problems = append(slices.Clone(status.Problems), health.Warn(health.Accounts, "a member has other users"))
	}
	status.Archives, status.StoreBytes = m.archives(), modelStoreBytes
	if m.name == "n1" {
		status.Role = "leader"
	}
	if m.needsRestart() {
		status.RestartKeys = []string{"store_limit_mb"}
	}
	for _, host := range slices.Sorted(maps.Keys(m.nodes)) {
		peer := m.nodes[host]
		status.Members = append(status.Members, plan.MemberStatus{Name: peer.name, Connected: peer.loaded != nil, Votes: peer.serves(), Lag: new(uint64)})
	}
	return plan.Service{Running: true, PID: m.pid(), Status: status}, nil
}

func (m *model) Check(_ context.Context, c *plan.Change) (string, error) {
	if err := m.checkRelease(c); err != nil {
		return "", err
	}
	if m.rejects {
		return "", errors.New("the store is another cluster's")
	}
	return "warning: a port is open\n" + plan.ConfigFile + " is valid\n", nil
}

func (m *model) Install(_ context.Context, c *plan.Change) error {
	for _, path := range c.Write {
		if err := m.change("write", func() { m.put(path, string(c.Files[path].Content)) }); err != nil {
			return err
		}
	}
	for _, path := range c.Remove {
		if err := m.change("remove", func() { delete(m.files, path) }); err != nil {
			return err
		}
	}
	return nil
}

func (m *model) put(path, content string) {
	m.files[path] = plan.Found{Hash: plan.NewFile([]byte(content), 0).Hash, Content: []byte(content), Secured: true}
}

func (m *model) Record(_ context.Context, r plan.Record) error {
	return m.change("record", func() { m.record = r })
}

func (m *model) Do(_ context.Context, action remote.Action) error {
	var problem error
	err := m.change(string(action), func() {
		switch action {
		case remote.Enable:
			m.enabled = true
		case remote.EnableBackups:
			m.backup = true
		case remote.Reload:
			m.reload()
		case remote.Start, remote.Restart:
			m.restart()
		case remote.Confirm:
			m.trial.State, m.trial.NeedsRestart = plan.Confirmed, false
		case remote.OpenGate, remote.RemoveGate:
			m.moveGate(action)
		case remote.Settle:
			problem = m.settle()
		}
	})
	return errors.Join(err, problem)
}

func (m *model) reload() {
	if m.loaded != nil {
		m.loaded = maps.Clone(m.files)
		m.reloads++
		m.reloadedAt = time.Now()
	}
}

func (m *model) restart() {
	if m.gate && !m.permit {
		m.atStart, m.loaded = nil, nil
		return
	}
	for _, other := range m.nodes {
		if m.serves() && !other.serves() && !other.booting() {
			m.Errorf("%s restarted while %s did not serve: %v", m.name, other.name, m.changes)
		}
	}
	m.starts++
	m.atStart, m.loaded, m.servesFrom = maps.Clone(m.files), maps.Clone(m.files), time.Now().Add(time.Second)
	m.failed = m.fails || limit(m.files) == cmp.Or(m.rejectsLimit, failingLimit) || m.refusesStore()
	if m.failed {
		m.atStart, m.loaded = nil, nil
	}
	if !m.failed {
		m.mount()
		m.useStore()
		m.openStore()
	}
	m.converted = m.converted || limit(m.loaded) == convertingLimit
}

// deployed runs a test on a site that serves.
func deployed(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.must(w.deploy(Options{}))
		test(w)
	})
}

func (w *world) expectSettled() {
	w.Helper()
	for _, m := range w.nodes {
		for _, name := range []string{"holdfast.toml", "nats.conf"} {
			wanted := w.fileOf(m, name)
			if !m.serves() || m.needsRestart() || !m.enabled || !m.backup || !bytes.Equal(m.loaded[plan.ConfigDirectory+name].Content, wanted) {
				w.Fatalf("%s does not serve with the site's %s:\n%s", m.name, name, &w.out)
			}
		}
	}
	w.must(w.deploy(Options{Confirm: func(string) bool { return false }}))
	if len(w.changes) > 0 {
		w.Errorf("another run did %v", w.changes)
	}
}

func TestARunMayEndAfterAnyStep(t *testing.T) {
	for name, edit := range map[string]func(*world){
		"the first": func(*world) {},
		"a reload":  func(w *world) { w.must(w.deploy(Options{})); w.write("nats.conf", "# more users\n") },
		"a restart": func(w *world) {
			w.must(w.deploy(Options{}))
			w.write("nats.conf", "# more users\n")
			w.configure("store_limit_mb = 99\n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			for steps, complete := 1, false; !complete; steps++ {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t)
					edit(w)
					w.faultAt, w.fault = steps, w.all((*model).disconnect)
					complete = w.deploy(Options{}) == nil || steps > 100
					w.fault = nil
					w.must(w.deploy(Options{}))
					w.expectSettled()
				})
			}
		})
	}
}

func TestNodesRestartOnlyIfTheirReloadWasNotEnough(t *testing.T) {
	deployed(t, func(w *world) {
		w.write("nats.conf", "# more users\n")
		w.must(w.deploy(Options{}))
		if !slices.Equal(w.did(remote.Reload), memberNames) || w.did(remote.Restart) != nil {
			t.Errorf("for a user: %v", w.changes)
		}
		w.configure("store_limit_mb = 99\n")
		w.must(w.deploy(Options{}))
		if got := w.did(remote.Restart); !slices.Equal(got, []string{"n2", "n3", "n1"}) {
			t.Errorf("restarted %v, want the leader n1 last", got)
		}
	})
}

func TestNoMachineChangesBeforeAllHaveAgreed(t *testing.T) {
	deployed(t, func(w *world) {
		w.write("nats.conf", "# more users\n")
		w.must(w.deploy(Options{DryRun: true}))
		if len(w.changes) > 0 || !strings.Contains(w.out.String(), "the site:\n  change file nats.conf\nn1 (n1.test):\n  reload") {
			t.Errorf("a dry run did %v, and showed:\n%s", w.changes, &w.out)
		}
		w.refused(Options{Confirm: func(string) bool { return false }}, "not confirmed")
		w.nodes["n3.test"].rejects = true
		w.refused(Options{Confirm: func(string) bool { return false }}, "n3 (n3.test): the store is another cluster's")
		w.refused(Options{DryRun: true}, "n3 (n3.test): the store is another cluster's")
		w.nodes["n3.test"].rejects = false
		editMeanwhile := func(string) bool { w.nodes["n2.test"].put(plan.ConfigDirectory+"nats.conf", "edit"); return true }
		w.refused(Options{Confirm: editMeanwhile}, "has changed since the plan was made")
	})
}

func TestADeadMachineAllowsReloadsButNoRestart(t *testing.T) {
	deployed(t, func(w *world) {
		dead := w.nodes["n3.test"]
		dead.unreachable, dead.atStart, dead.loaded = true, nil, nil
		w.write("nats.conf", "# more users\n")
		err := w.deploy(Options{})
		if err == nil || len(w.did(remote.Confirm)) != 2 {
			t.Errorf("a reload: got %v after %v", err, w.changes)
		}
		w.configure("store_limit_mb = 99\n")
		for range 2 {
			err := w.deploy(Options{})
			for _, want := range []string{"n3 is not connected", "the change was taken back", "n3 (n3.test) is unreachable: no route\n  it lacks holdfast.toml, nats.conf"} {
				if err == nil || !strings.Contains(err.Error(), want) || w.did(remote.Restart) != nil {
					t.Errorf("got %v after %v, want %q", err, w.changes, want)
				}
			}
		}
		dead.unreachable = false
		w.must(w.deploy(Options{}))
		w.expectSettled()
	})
}

func TestAnEditIsShownAndFetchedOrOverwritten(t *testing.T) {
	const path, edit = plan.ConfigDirectory + "nats.conf", "authorization { user: eve, password: \"hu\\\"sh\" }\ntoken = hush\nurl: nats://a:hush@hub\n\x1b[2J"
	deployed(t, func(w *world) {
		w.nodes["n2.test"].put(path, edit)
		w.nodes["n3.test"].put(path, "# another edit\n")
		w.write("nats.conf", "# not deployed yet\n")
		w.refused(Options{}, "--fetch")
		if shown := w.out.String(); !strings.Contains(shown, "\n+authorization { user: eve") || strings.Contains(shown, "sh\"") || strings.Contains(shown, "hush") || strings.Contains(shown, "\x1b") {
			t.Errorf("the difference:\n%s", shown)
		}
		w.refused(Options{Fetch: true}, "n2 and n3 have different versions")

		w.nodes["n3.test"].put(path, edit)
		w.must(w.deploy(Options{Fetch: true}))
		for name, want := range map[string]string{"n1/nats.conf": edit, "nats.conf~": "# not deployed yet\n"} {
			if got, err := os.ReadFile(filepath.Join(w.dir, name)); string(got) != want || len(w.changes) > 0 {
				t.Errorf("%s has %q (%v), after %v", name, got, err, w.changes)
			}
		}
		w.write("nats.conf", edit+"# merged with the previous version\n")
		w.must(w.deploy(Options{}))
		w.expectSettled()

		w.nodes["n1.test"].put(path, "# unwanted\n")
		w.must(w.deploy(Options{Overwrite: true}))
		w.expectSettled()
	})
}

func TestABackupTimerThatTheOperatorHasDisabledStaysOff(t *testing.T) {
	deployed(t, func(w *world) {
		w.node("n2").backup = false
		w.write("nats.conf", "# more users\n")
		w.must(w.deploy(Options{}))
		if w.node("n2").backup {
			t.Errorf("the timer is on again, after %v", w.changes)
		}
	})
}

func TestADeploymentEndsOnlyWithTheWarningsThatLast(t *testing.T) {
	for staleFor, shown := range map[time.Duration]bool{3 * time.Second: false, time.Hour: true} {
		deployed(t, func(w *world) {
			w.node("n2").staleFor = staleFor
			w.write("nats.conf", "# more users\n")
			w.must(w.deploy(Options{}))
			w.shows("All members serve and vote")
			if strings.Contains(w.out.String(), "n2: WARNING") != shown {
				t.Errorf("with a warning for %v:\n%s", staleFor, &w.out)
			}
		})
	}
}

func TestANewerWorkstationAddsAUserDespiteADeadMachine(t *testing.T) {
	deployed(t, func(w *world) {
		dead := w.node("n3")
		dead.unreachable, dead.atStart, dead.loaded = true, nil, nil
		w.upgraded = true
		w.write("nats.conf", "# more users\n")
		w.refused(Options{}, "--keep-release")
		err := w.deploy(Options{KeepRelease: true})
		if !strings.HasSuffix(fmt.Sprint(err), "it lacks nats.conf") || len(w.did(remote.Reload)) != 2 || w.did(remote.Restart) != nil {
			t.Errorf("got %v after %v", err, w.changes)
		}
		w.shows("keep holdfast 1.0.0")

		dead.unreachable = false
		delete(dead.files, plan.ProgramFile)
		w.refused(Options{KeepRelease: true}, "n3 (n3.test): it has no Holdfast")
	})
}
