package cli

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/cli/internal/site"
	"holdfast/internal/sites/sitereport"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/slowline"
	"holdfast/test/wait"
)

var invitedSites = flag.Int("sites", 200, "how many sites BenchmarkOneMoreSite runs")

// benchCluster has three members. They are processes, so that their memory is their own.
type benchCluster struct {
	b         *testing.B
	dir       string
	members   []site.Member
	processes []*servers.Process
}

func (h *benchCluster) command(line string) {
	if code, out := holdfast(append(strings.Fields(line), "--dir", h.dir)...); code != 0 {
		h.b.Fatal(out)
	}
}

func (h *benchCluster) must(err error) {
	if err != nil {
		h.b.Fatal(err)
	}
}

func newBenchCluster(b *testing.B, flags string) *benchCluster {
	h, line := &benchCluster{b: b, dir: b.TempDir()}, "init --secure "+flags
	for i := range 3 {
		line += fmt.Sprintf(" n%d=%s", i+1, sure(servers.FreeAddress()))
	}
	h.command(line)
	h.members = sure(site.Open(h.dir)).Members
	for _, m := range h.members { // the monitor's is the only port that is not on the member's own loopback address
		monitor := sure(config.Peek(m.ConfigFile())).Monitor.Listen
		h.must(os.WriteFile(m.ConfigFile(), []byte(strings.Replace(contentOf(m.ConfigFile()), monitor, sure(servers.FreeAddress()), 1)), 0o600))
	}
	return h
}

// newBenchHub returns the hub of the manual.
func newBenchHub(b *testing.B) *benchCluster {
	h := newBenchCluster(b, "")
	h.share(recipes("sites.md", "toml")[0])
	return h
}

// share adds tables to the file that the members share.
func (h *benchCluster) share(tables string) {
	shared := filepath.Join(h.dir, site.SharedFile)
	h.must(os.WriteFile(shared, []byte(contentOf(shared)+tables), 0o600))
}

func (h *benchCluster) invite(name string) {
	h.command(strings.ReplaceAll(recipeLine(0, 0), "north", name))
}

// multiply replaces the invited site north by many like it. That is faster than checking the hub for each.
func (h *benchCluster) multiply(count int, nameOf func(int) string) {
	shared, invitation := filepath.Join(h.dir, site.SharedFile), filepath.Join(h.dir, site.InvitationsDir, "north.toml")
	text, table, _ := strings.Cut(contentOf(shared), "[[site]]")
	for i := range count {
		rename := strings.NewReplacer(`"north"`, strconv.Quote(nameOf(i)), ".north.", "."+nameOf(i)+".").Replace
		text += "[[site]]" + rename(table)
		h.must(os.WriteFile(filepath.Join(filepath.Dir(invitation), nameOf(i)+".toml"), []byte(rename(contentOf(invitation))), 0o600))
	}
	h.must(os.WriteFile(shared, []byte(text), 0o600))
}

func (h *benchCluster) start() {
	program := filepath.Join(h.dir, "holdfast")
	h.must(servers.Build(h.b.Context(), filepath.Join(".."), program, "."))
	for _, m := range h.members {
		p := sure(servers.Here().Start(m.Dir, filepath.Join(m.Dir, "log"), program, "run", "-c", m.ConfigFile()))
		h.b.Cleanup(p.Kill)
		h.processes = append(h.processes, p)
	}
	for _, m := range h.members {
		if code, out := holdfast("health", "--wait", "1m", "-c", m.ConfigFile()); code != 0 {
			h.b.Fatal(out)
		}
	}
}

func (h *benchCluster) connect(user string) *nats.Conn {
	var c map[string]string
	h.must(json.Unmarshal([]byte(contentOf(filepath.Join(h.dir, site.ClientsDir, user+".json"))), &c))
	nc := sure(nats.Connect(c["url"], nats.RootCAs(c["ca"]), nats.UserInfo(user, c["password"]), nats.Timeout(generous)))
	h.b.Cleanup(nc.Close)
	return nc
}

// reload reloads the members in turn, and returns the longest time that one has taken.
func (h *benchCluster) reload() (longest time.Duration) {
	for i, m := range h.members {
		count := func() int { return strings.Count(contentOf(filepath.Join(m.Dir, "log")), "configuration reloaded") }
		before, begin := count(), time.Now()
		h.must(h.processes[i].Signal(syscall.SIGHUP))
		wait.Until(h.b, generous, m.Name+" reloads", func() bool { return count() > before })
		longest = max(longest, time.Since(begin))
	}
	return longest
}

// residentMB returns the most memory that a member has.
func (h *benchCluster) residentMB() (most float64) {
	for _, p := range h.processes {
		kilobytes := regexp.MustCompile(`VmRSS:\s*(\d+)`).FindStringSubmatch(contentOf(fmt.Sprintf("/proc/%d/status", p.PID())))[1]
		most = max(most, sure(strconv.ParseFloat(kilobytes, 64))/1000)
	}
	return most
}

// uplinks returns the identity of every connection of a site.
func (h *benchCluster) uplinks(system *nats.Conn) (all []string) {
	inbox := sure(system.SubscribeSync(system.NewInbox()))
	h.must(system.PublishRequest("$SYS.REQ.SERVER.PING.LEAFZ", inbox.Subject, nil))
	for range h.members {
		var report server.ServerAPILeafzResponse
		h.must(json.Unmarshal(sure(inbox.NextMsg(generous)).Data, &report))
		for _, leaf := range report.Data.Leafs {
			all = append(all, fmt.Sprint(report.Server.Name, leaf.ID))
		}
	}
	return all
}

// join runs a site in this process, and returns its client.
func (h *benchCluster) join(name string) jetstream.JetStream {
	file := filepath.Join(h.b.TempDir(), site.ConfigFile)
	text := fmt.Sprintf("store = 'data'\nnats.listen = '127.0.0.1:0'\nmonitor.listen = '127.0.0.1:0'\ninclude = [%q]\n[[stream]]\nname = 'READINGS'\nsubjects = ['readings.>']\n",
		filepath.Join(h.dir, site.InvitationsDir, name+".toml"))
	h.must(os.WriteFile(file, []byte(text), 0o600))
	n := inprocess.StartFile(h.b, file)
	n.AwaitServing()
	nc := sure(nats.Connect(n.ClientURL(), nats.Timeout(generous)))
	h.b.Cleanup(nc.Close)
	return sure(jetstream.New(nc, jetstream.WithDefaultTimeout(generous)))
}

// BenchmarkOneMoreSite has a hub of three members serve many sites, which each send a reading every second. It fails if
// another invitation closes an uplink, or if a reading or a command is missing or repeated. Run it with -benchtime 1x.
func BenchmarkOneMoreSite(b *testing.B) {
	const phase = 10 * time.Second
	h := newBenchHub(b)
	nameOf := func(i int) string { return fmt.Sprint("shop-", i) }
	h.invite("north")
	h.multiply(*invitedSites, nameOf)
	h.start()
	b.ReportMetric(h.residentMB(), "MB-without-sites")
	office, system := sure(jetstream.New(h.connect("admin"), jetstream.WithDefaultTimeout(generous))), h.connect("sys")
	var mu sync.Mutex
	var delays []time.Duration
	arrived := func() int { mu.Lock(); defer mu.Unlock(); return len(delays) }
	all := sure(office.OrderedConsumer(b.Context(), "ALL", jetstream.OrderedConsumerConfig{}))
	defer sure(all.Consume(func(m jetstream.Msg) {
		mu.Lock()
		defer mu.Unlock()
		delays = append(delays, time.Since(sure(time.Parse(time.RFC3339Nano, string(m.Data())))))
	})).Stop()
	var sites []jetstream.JetStream
	sent := 0
	// send lets each site in turn send a reading until done, and returns their delays in order.
	send := func(done func() bool) []time.Duration {
		first := sent
		for pace := time.Tick(time.Second / time.Duration(len(sites))); !done(); <-pace {
			i := sent % len(sites)
			sure(sites[i].Publish(b.Context(), "readings."+nameOf(i)+".t", []byte(time.Now().Format(time.RFC3339Nano))))
			sent++
		}
		wait.Until(b, 5*generous, "all readings arrive", func() bool { return arrived() >= sent })
		mu.Lock()
		defer mu.Unlock()
		return slices.Sorted(slices.Values(delays[first:]))
	}
	for i := range *invitedSites {
		sites = append(sites, h.join(nameOf(i)))
	}
	send(func() bool { return sent == len(sites) })
	begin := time.Now()
	steady := send(func() bool { return time.Since(begin) > phase })
	b.ReportMetric(h.residentMB(), "MB-with-sites")

	before := h.uplinks(system)
	begin = time.Now()
	h.invite(nameOf(len(sites)))
	b.ReportMetric(float64(time.Since(begin).Milliseconds()), "ms-invite")
	reloaded := make(chan time.Duration, 1)
	go func() { reloaded <- h.reload() }()
	disturbed := send(func() bool { return len(reloaded) > 0 && time.Since(begin) > phase })
	b.ReportMetric(float64((<-reloaded).Milliseconds()), "ms-reload")
	for name, delays := range map[string][]time.Duration{"before": steady, "during": disturbed} {
		b.ReportMetric(delays[len(delays)/2].Seconds()*1000, "ms-median-"+name)
		b.ReportMetric(delays[len(delays)-1].Seconds()*1000, "ms-longest-"+name)
	}

	sites = append(sites, h.join(nameOf(len(sites))))
	last := sent + len(sites)
	send(func() bool { return sent == last })
	for i, js := range sites {
		sure(office.Publish(b.Context(), "commands."+nameOf(i)+".x", nil))
		wait.Until(b, generous, nameOf(i)+" has its one command", func() bool { return sure(js.Stream(b.Context(), "COMMANDS")).CachedInfo().State.Msgs == 1 })
	}
	after := h.uplinks(system)
	closed := slices.DeleteFunc(before, func(id string) bool { return slices.Contains(after, id) })
	if len(closed) > 0 || len(after) != len(sites) || arrived() != sent {
		b.Fatalf("%d uplinks were closed, %d of %d sites are connected, and %d of %d readings have arrived", len(closed), len(after), len(sites), arrived(), sent)
	}
	b.ReportMetric(0, "ns/op")
}

// BenchmarkIdleSite counts the bytes between a hub and an idle site of three members. The site sends a stream, and
// receives a stream, a bucket and an object store. It takes 12 minutes, and fails beyond 3 MiB a day.
func BenchmarkIdleSite(b *testing.B) {
	const window = sitereport.RareInterval // a multiple of all other intervals
	hub := newBenchHub(b)
	line := sure(slowline.Open("127.0.0.1", sure(config.Peek(hub.members[0].ConfigFile())).SiteAddress(), 0, 0))
	defer line.Close()
	hub.share(fmt.Sprintf("[[object_store]]\nname = 'firmware'\n[site_port]\naddresses = [%q]\n", line.Address()))
	hub.command(recipeLine(0, 0) + " --object-store firmware")
	hub.start()
	north := newBenchCluster(b, "--hub "+filepath.Join(hub.dir, site.InvitationsDir, "north.toml"))
	north.start()
	office, atNorth := sure(jetstream.New(hub.connect("admin"))), sure(jetstream.New(north.connect("admin")))
	exchange := func() {
		sure(atNorth.Publish(b.Context(), "readings.north.t", nil))
		sure(office.Publish(b.Context(), "commands.north.x", nil))
		sure(sure(office.KeyValue(b.Context(), "settings")).PutString(b.Context(), "mode", "eco"))
		sure(sure(office.ObjectStore(b.Context(), "firmware")).PutString(b.Context(), "image", "1"))
		last := func(js jetstream.JetStream, name string) uint64 {
			return sure(js.Stream(b.Context(), name)).CachedInfo().State.LastSeq
		}
		for _, name := range []string{"COMMANDS", "KV_settings", "OBJ_firmware"} {
			wait.Until(b, generous, name+" is copied", func() bool { return last(atNorth, name) == last(office, name) })
		}
		wait.Until(b, generous, "the reading is collected", func() bool { return last(office, "ALL") == last(atNorth, "READINGS") })
	}
	time.Sleep(time.Minute) // the streams are created, and the reports after the start are sent
	exchange()
	time.Sleep(time.Minute / 2)
	upBefore, downBefore := line.Carried()
	time.Sleep(window)
	up, down := line.Carried()
	daily := float64(up+down-upBefore-downBefore) * float64(24*time.Hour/window) / (1 << 20)
	b.ReportMetric(daily, "MiB/day")
	b.ReportMetric(0, "ns/op")
	exchange()
	_, list := holdfast(strings.Fields(fleetLine(hub.dir))...)
	if daily > 3 || !strings.Contains(list, "1 healthy") {
		b.Fatalf("the site needs %.2f MiB a day, and the hub lists:\n%s", daily, list)
	}
}
