package regression

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"
	"golang.org/x/crypto/bcrypt"

	"holdfast/test/servers"
	"holdfast/test/wait"
)

const password = "password"

// fact names one thing that a program can see.
type fact struct{ program, aspect string }

type facts map[fact]string

// site is a cluster with its running programs.
type site struct {
	t        *testing.T
	cluster  *servers.Cluster
	nodes    []*servers.Node
	mqtt     map[*servers.Node]string // the addresses for devices
	upgraded string                   // the binary after the upgrade
	hash     []byte

	runs    []*run
	canary  *run
	reloads int
}

// newEmptySite has neither users nor programs, and has not started.
func newEmptySite(t *testing.T, binary string, size int) *site {
	cluster := &servers.Cluster{Folder: t.TempDir(), Secret: strings.Repeat("secret", 8)}
	nodes, err := cluster.OnLoopback(servers.Targets[0], binary, size)
	check(t, err)
	s := &site{t: t, cluster: cluster, nodes: nodes, mqtt: map[*servers.Node]string{}}
	for _, n := range nodes {
		s.mqtt[n] = servers.Address(t)
		n.Include = fmt.Sprintf("mqtt { listen: %q }\n", s.mqtt[n])
		t.Cleanup(func() {
			if n.Process.Running() {
				n.Process.Kill()
			}
		})
	}
	return s
}

func newSite(t *testing.T, seed uint64, binary, upgraded string) *site {
	size := 1
	if seed%2 == 0 {
		size = 3
	}
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	check(t, err)
	s := newEmptySite(t, binary, size)
	s.upgraded = upgraded
	s.hash = hash
	s.cluster.Settings = `findings_after = "1s"`
	// Like an invited site it has a hub, so its streams receive in queue groups. The line is down.
	s.cluster.Include = servers.SiteInclude(servers.Address(t), "")
	t.Cleanup(s.disconnect)

	s.addUser("admin", "admin = true")
	s.canary = newRun(s, program{}, "canary", rand.New(rand.NewPCG(seed, 0)))
	for i, p := range programs() {
		s.runs = append(s.runs, newRun(s, p, fmt.Sprint("p", i), rand.New(rand.NewPCG(seed, uint64(i)))))
	}
	return s
}

func (s *site) addUser(name, table string) {
	s.cluster.Tables += fmt.Sprintf("[[user]]\nname = %q\npassword_hash = %q\n%s\n", name, s.hash, table)
}

func (s *site) configure(n *servers.Node) {
	_, err := s.cluster.Configure(n.Member)
	check(s.t, err)
}

func (s *site) start() {
	for _, n := range s.nodes {
		s.configure(n)
		check(s.t, n.Start())
	}
	s.awaitWhole()
}

func (s *site) awaitWhole() {
	if err := s.cluster.WaitWhole(s.t.Context(), timeout); err != nil {
		s.t.Fatalf("%v\n%s", err, s.nodes[0].LastLines(10))
	}
}

func (s *site) disconnect() {
	for _, r := range s.runs {
		r.disconnect()
	}
	s.canary.disconnect()
}

// restart restarts one node after the other.
func (s *site) restart() {
	s.disconnect()
	for _, n := range s.nodes {
		n.Process.Stop(timeout)
		check(s.t, n.Start())
		s.awaitWhole()
	}
}

func (s *site) upgrade() {
	for _, n := range s.nodes {
		n.Program = s.upgraded
	}
	s.restart()
}

func (s *site) finalize() {
	out, err := exec.Command(s.upgraded, "upgrade", "--finalize", "--yes", "--config", s.nodes[0].Path(servers.ConfigFile)).CombinedOutput()
	if err != nil {
		s.t.Fatalf("finalizing: %v: %s", err, out)
	}
}

// reload adds an unrelated user. The programs stay connected.
func (s *site) reload() {
	s.addUser(fmt.Sprint("unrelated", s.reloads), `publish = ["unrelated"]`)
	s.applyFiles()
}

// applyFiles lets each node reload the present settings.
func (s *site) applyFiles() {
	s.reloads++
	for _, n := range s.nodes {
		s.configure(n)
		check(s.t, n.Process.Signal(syscall.SIGHUP))
		wait.Until(s.t, timeout, "the reload has ended", func() bool {
			log, err := os.ReadFile(n.Log())
			return err == nil && strings.Count(string(log), "configuration reloaded") == s.reloads
		})
	}
}

// play runs a round of each program. Then it gives a new consumer a backlog, for awaitVerdict.
func (s *site) play(round int) {
	for _, r := range s.runs {
		during(s.t, fmt.Sprintf("the program %q at %s", r.name, r.node.Name), func() { r.play(round) })
	}
	c := s.canary
	if round > 0 {
		check(s.t, c.as("admin").js.DeleteStream(c.id))
	}
	c.id = fmt.Sprint("canary", round)
	c.addStream(nats.StreamConfig{Name: c.id})
	c.addConsumer("admin", nats.ConsumerConfig{Durable: "canary", AckPolicy: nats.AckExplicitPolicy})
	c.store(c.id, 1)
}

// awaitVerdict returns when the status has had the time to notice the last round.
func (s *site) awaitVerdict() {
	wait.Until(s.t, timeout, "the newest consumer has a finding", func() bool { return len(s.findings()[s.canary.id]) > 0 })
}

// findings returns their kinds by the IDs of the programs.
func (s *site) findings() map[string][]string {
	var status struct {
		Findings []struct{ Kind, Stream string }
	}
	s.nodes[0].MonitorTimeout = timeout
	check(s.t, s.nodes[0].Get("/status", &status))
	kinds := map[string][]string{}
	for _, f := range status.Findings {
		if f.Kind != "will_lose_messages" { // a forecast depends on the machine's speed
			id, _, _ := strings.Cut(f.Stream, "-")
			kinds[id] = append(kinds[id], f.Kind)
		}
	}
	return kinds
}

func (s *site) observe() facts {
	all, findings := facts{}, s.findings()
	for _, r := range s.runs {
		maps.Copy(all, r.seen)
		slices.Sort(findings[r.id])
		all[fact{r.name, "findings"}] = strings.Join(findings[r.id], " ")
		for _, stream := range r.streams {
			all[fact{r.name, "stored in " + r.abridge(stream)}] = r.describe(stream)
		}
	}
	return all
}
