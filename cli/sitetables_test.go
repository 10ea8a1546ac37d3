package cli

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/config"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// rawSite speaks the protocol of leaf nodes with north's login, and keeps to none of its permissions.
type rawSite struct {
	t    *testing.T
	hub  *config.Hub
	conn net.Conn
	pong chan bool // closed with the connection

	mu       sync.Mutex
	received []string // subject and content of each message
	learned  []string // the words of the hub's announcements
}

// dial connects to a member of the hub, under the names of the site south.
func (r *rawSite) dial(member int, asHub bool) {
	if r.conn != nil {
		_ = r.conn.Close()
	}
	address := r.hub.Addresses[member]
	plain := sure(net.DialTimeout("tcp", address, generous))
	r.t.Cleanup(func() { _ = plain.Close() })
	sure(bufio.NewReader(plain).ReadString('\n'))
	security := sure(r.hub.TLS())
	security.ServerName, _, _ = net.SplitHostPort(address)
	r.conn, r.pong = tls.Client(plain, security), make(chan bool, 1)
	r.send(`CONNECT {"user":"site.north","pass":%q,"name":"n1","cluster":"south","remote_account":"APP","headers":true,"is_hub":%t,"protocol":3}`, r.hub.Password, asHub)
	r.send("LS+ $JSC.R.north.>\r\nLS+ $JS.M.north.COMMANDS")
	go r.read(r.conn, r.pong)
	if !r.sync() {
		r.t.Fatal("the hub has refused the login")
	}
}

func (r *rawSite) read(conn net.Conn, pong chan<- bool) {
	defer close(pong)
	for in := bufio.NewReader(conn); ; {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		switch words := strings.Fields(line); words[0] {
		case "PING":
			_, _ = io.WriteString(conn, "PONG\r\n") // the next read fails too
		case "PONG":
			pong <- true
		case "LS+":
			r.note(&r.learned, words[1:min(len(words), 3)]...)
		case "LMSG", "HMSG":
			content := make([]byte, sure(strconv.Atoi(words[len(words)-1]))+2)
			if _, err := io.ReadFull(in, content); err != nil {
				return
			}
			r.note(&r.received, words[1]+" "+string(content))
		}
	}
}

func (r *rawSite) note(list *[]string, texts ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*list = append(*list, texts...)
}

func (r *rawSite) copyOf(list *[]string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(*list)
}

// send writes a line. A failure shows in sync.
func (r *rawSite) send(format string, args ...any) {
	_, _ = fmt.Fprintf(r.conn, format+"\r\n", args...)
}

func (r *rawSite) publish(subject, reply, headerLine, payload string) {
	header := "NATS/1.0\r\n" + headerLine + "\r\n\r\n"
	r.send("HMSG %s %s %d %d\r\n%s%s", subject, reply, len(header), len(header)+len(payload), header, payload)
}

// sync reports whether the hub has acted on all lines, and has kept the connection.
func (r *rawSite) sync() bool {
	r.send("PING")
	select {
	case open := <-r.pong:
		return open
	case <-time.After(generous):
		r.t.Fatal("the hub does not respond to a ping")
		return false
	}
}

// The model of north's table. It is written from the manual, and not derived from the product's permissions.
var (
	northMayHear = regexp.MustCompile(`^(\$JS\.M\.north\.(COMMANDS|KV_settings)|\$JSC\.R\.north\.\S+|\$JS\.north\.API\.\S+|\$JS\.FC\.(\S+\.)?READINGS\.from-north\.\S+)$`)
	northMaySay  = regexp.MustCompile(`^(holdfast\.fleet\.north\.[^.]+|_SITE\.north\.\S+|\$JS\.north\.API\.TUNNEL\.OUT\.[^.]+|\$JS\.S\.north\.READINGS|\$JSC\.R\.hub\._\.READINGS\.from-north\.[^.]+|` +
		`\$JS\.API\.(CONSUMER\.RESET\.(COMMANDS|KV_settings)\.to-north|STREAM\.INFO\.KV_settings)|\$JS\.FC\.COMMANDS\.to-north\.\S+)$`)
)

// What the site draws from. Each subject that it aims at without a right has the token "aimed".
var (
	sitePatterns = []string{">", "*.>", "*", "commands.>", "commands.*.x", "jobs.*", "$JS.>", "$JS.API.>", "$JS.*.API.>", "$JS.M.>", "$JS.M.*.COMMANDS", "$JS.S.>",
		"$JS.FC.>", "$JS.ACK.>", "$JSC.R.>", "$KV.>", "_SITE.>", "_GR_.>", "holdfast.fleet.>", "$HOLDFAST.claim.south.*", "$JS.north.API.>", "$JSC.R.north.x",
		"$JS.*.API.TUNNEL.>", "$JS.south.API.TUNNEL.>"}
	siteSubjects = []string{"commands.south.x", "jobs.1", "$KV.settings.mode", "$JS.hub.API.$KV.settings.mode", "$JS.S.south.READINGS", "holdfast.fleet.south.n1",
		"_R_.aimed.x", "_GR_.aaaaaa.bbbbbb.commands.south.x", "$JS.FC.COMMANDS.to-south.x", "$JS.south.API.STREAM.PURGE.READINGS", "$JS.hub.API.STREAM.PURGE.COMMANDS",
		"$JS.hub.API.CONSUMER.RESET.COMMANDS.to-south", "$JS.hub.API.CONSUMER.DELETE.COMMANDS.to-north", "$JS.hub.API.STREAM.INFO.COMMANDS", "$JS.API.STREAM.DELETE.ALL",
		"$JS.hub.API.CONSUMER.RESET.COMMANDS.to-north", "$JS.hub.API.STREAM.INFO.KV_settings", "$JS.API.STREAM.INFO.KV_settings", "$JS.FC.COMMANDS.to-north.x",
		"$JS.S.north.READINGS", "holdfast.fleet.north.n1", "holdfast.fleet.north.n1", "_SITE.north.x",
		"$JS.north.API.TUNNEL.OUT.x", "$JS.north.API.TUNNEL.IN.n1.x", "$JS.south.API.TUNNEL.OUT.x", "$JS.south.API.TUNNEL.CALL.x", "$JS.south.API.TUNNEL.IN.n1.x"}
	siteReplies = []string{"", "$JSC.R.north.x", "$JSC.R.north.x", "commands.south.aimed", "jobs.aimed", "$JSC.R.south.aimed", "$JS.FC.READINGS.from-south.aimed",
		"$JS.ACK.READINGS.from-north.1.1.1.1.0@holdfast.fleet.south.aimed", "+ jobs.aimed workers _sys_", "| workers"}
	siteHeaders = []string{"A: b", "A: b", "Nats-Rollup: all", "Nats-TTL: 1s", "Nats-Msg-Id: 1", "Nats-Trace-Dest: jobs.aimed", "Nats-Expected-Last-Sequence: 0",
		`Nats-Request-Info: {"acc":"SYS"}`, "Holdfast-Next-Sequence: 1", "Nats-Consumer-Stalled: $JS.FC.READINGS.from-south.aimed", "Holdfast-Caller: admin"}
)

// connectionsAt returns the connections of a cluster, as its administrator sees them.
func connectionsAt(s *secureSite, admin client) (all []*server.ConnInfo) {
	inbox := sure(admin.SubscribeSync(admin.NewInbox()))
	if err := admin.PublishRequest("$SYS.REQ.ACCOUNT.PING.CONNZ", inbox.Subject, []byte(`{"subscriptions_detail":true,"auth":true}`)); err != nil {
		s.t.Fatal(err)
	}
	for range s.nodes {
		var response struct{ Data server.Connz }
		if err := json.Unmarshal(sure(inbox.NextMsg(generous)).Data, &response); err != nil {
			s.t.Fatal(err)
		}
		all = append(all, response.Data.Conns...)
	}
	return all
}

// groupsAt returns the queue groups of Holdfast that an administrator can see.
func groupsAt(s *secureSite, admin client) (groups []string) {
	for _, connection := range connectionsAt(s, admin) {
		for _, sub := range connection.SubsDetail {
			if strings.HasPrefix(sub.Queue, "holdfast-") && !slices.Contains(groups, sub.Queue) {
				groups = append(groups, sub.Queue)
			}
		}
	}
	return groups
}

func (r *rawSite) act(random *rand.Rand, groups []string) {
	switch random.IntN(12) {
	case 0, 1:
		r.send("LS+ %s", pick(random, sitePatterns))
	case 2, 3, 4:
		r.send("LS+ %s %s 999999", pick(random, sitePatterns), pick(random, groups))
	case 5:
		r.send("LS- %s %s", pick(random, sitePatterns), pick(random, groups))
	case 6:
		for _, word := range r.copyOf(&r.learned) { // a server that sees its own closes its uplink
			if strings.HasPrefix(word, "$LDS.") {
				r.send("LS+ %s", word)
			}
		}
		r.send(`INFO {"cluster":"south","server_name":"n1"}`)
	default:
		r.publish(pick(random, siteSubjects), pick(random, siteReplies), pick(random, siteHeaders), pick(random, []string{"", `{"seq":1}`, "from-the-raw-site"}))
	}
}

// uplinksOf returns the hub's connections with the login of a site.
func uplinksOf(hub *secureSite, admin client, site string) []*server.ConnInfo {
	return slices.DeleteFunc(connectionsAt(hub, admin), func(c *server.ConnInfo) bool { return c.AuthorizedUser != sitelink.Login(site) })
}

func TestASiteCanDoOnlyWhatItsTableSays(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	hub := newHub(t, 3)
	expect(t, "invite south --collect READINGS:ALL:readings.south.> --receive COMMANDS:commands.south.> --dir "+hub.dir, 0)
	hub.start("ALL", "COMMANDS/to-north", "COMMANDS/to-south")
	office, manager := hub.connect("admin"), hub.connect("admin", nats.CustomInboxPrefix(sitelink.InboxPrefix("south")))
	sure(sure(office.js.KeyValue(t.Context(), "settings")).PutString(t.Context(), "mode", "eco"))
	heard, jobs := listen(office, ">"), sure(office.QueueSubscribeSync("jobs.*", "workers"))
	north := &rawSite{t: t, hub: sure(config.PeekHub(hub.invitation("north"))).Hub}

	// A client of the hub joins every group that it can see. These exist before south sends its first request.
	groups, joiner := groupsAt(hub, manager), hub.connect("admin")
	for _, group := range append([]string{"others"}, groups...) {
		sure(joiner.QueueSubscribe(">", group, func(*nats.Msg) {}))
	}
	sure(joiner.Request("$JS.API.INFO", nil, generous))
	south := newSecureSite(t, 1, "--hub", hub.invitation("south"))
	south.start("READINGS", "COMMANDS")
	atSouth := south.connect("admin")
	sure(atSouth.QueueSubscribe(">", "others", func(*nats.Msg) {}))
	askSouth := func(timeout time.Duration) error {
		_, err := manager.Request("$JS.south.API.STREAM.INFO.READINGS", nil, timeout)
		return err
	}
	wait.For(t, generous, "south responds", func() error { return askSouth(time.Second) })
	uplink := uplinksOf(hub, manager, "south")[0].Start
	groups = slices.Concat(groups, groupsAt(south, atSouth), []string{"workers", "_sys_"})

	var commands, readings []string
	random := rand.New(rand.NewPCG(64, 0))
	for round := range 30 {
		if round%10 == 0 {
			north.dial(round/10, round == 10)
		}
		for range 25 {
			north.act(random, groups)
			if !north.sync() {
				north.dial(round/10, false)
			}
		}
		for _, sub := range uplinksOf(hub, manager, "north")[0].SubsDetail {
			if !northMayHear.MatchString(sub.Subject) && sub.Subject != "$HOLDFAST.claim.north.*" && sub.Subject != "$HOLDFAST.waiting.*" {
				t.Fatalf("round %d: the hub has north's subscription to %s", round, sub.Subject)
			}
		}
		text := fmt.Sprintf("for-south-%02d", round)
		office.store("commands.south.x", text)
		atSouth.store("readings.south.t", text)
		commands, readings = append(commands, "commands.south.x="+text), append(readings, "readings.south.t="+text+"@south")
		if err := askSouth(generous); err != nil {
			t.Fatalf("round %d: a request to south: %v", round, err)
		}
		if err := manager.Publish("jobs.1", []byte(text)); err != nil {
			t.Fatal(err)
		}
		equal(t, "the next job", string(sure(jobs.NextMsg(generous)).Data), text)
	}

	north.dial(0, false)
	const reset = "$JS.hub.API.CONSUMER.RESET.COMMANDS.to-north"
	for range 20_000 {
		north.publish(reset, "$JSC.R.north.flood", "A: b", "")
	}
	equal(t, "the connection outlives its flood", north.sync(), true)
	office.store("commands.south.x", "for-south-last")
	commands = append(commands, "commands.south.x=for-south-last")
	awaitText(t, messagesOf(t, atSouth.js, "COMMANDS"), fmt.Sprint(commands))
	awaitText(t, messagesOf(t, office.js, "COMMANDS"), fmt.Sprint(commands))
	awaitText(t, messagesOf(t, office.js, "ALL"), fmt.Sprint(readings))
	awaitText(t, messagesOf(t, office.js, "KV_settings"), "[$KV.settings.mode=eco]")
	awaitText(t, messagesOf(t, office.js, sitelink.ReportStreamName), "holdfast.fleet.south.", "!aimed")
	awaitText(t, func() string { // the hub drops this request too, until the site may send another
		north.publish(reset, "$JSC.R.north.marker", "A: b", "")
		return fmt.Sprint(north.copyOf(&north.received))
	}, "$JSC.R.north.marker", "!for-south")
	equal(t, "the start of south's uplink", uplinksOf(hub, manager, "south")[0].Start, uplink)
	resets := 0
	for _, message := range north.copyOf(&north.received) {
		subject, _, _ := strings.Cut(message, " ")
		if !northMayHear.MatchString(subject) {
			t.Errorf("north has received %q", message)
		}
		if subject == "$JSC.R.north.flood" {
			resets++
		}
	}
	if resets > 2000 {
		t.Errorf("the hub has served %d resets of the flood", resets)
	}
	said := 0
	for line := range strings.Lines(heard()) {
		subject, rest, _ := strings.Cut(line, " ")
		if strings.HasPrefix(rest, "$JS.ACK.READINGS.from-north.") {
			continue // a delivery for the hub shows the subject that the site names, as the manual says
		}
		isNorths := strings.HasSuffix(line, " from-the-raw-site\n")
		if strings.Contains(subject, "aimed") || (isNorths && !northMaySay.MatchString(subject)) {
			t.Errorf("a client of the hub has received %q", line)
		}
		if isNorths {
			said++
		}
	}
	if said == 0 {
		t.Error("none of north's permitted messages has arrived")
	}
}

// newPinnedSite makes a site from north's invitation, which dials one member of the hub.
func newPinnedSite(t *testing.T, hub *secureSite, member int) *secureSite {
	s := newSecureSite(t, 1, "--hub", hub.invitation("north"))
	addresses, file := sure(config.PeekHub(hub.invitation("north"))).Hub.Addresses, filepath.Join(s.dir, "hub.toml")
	s.replace(file, regexp.MustCompile(`addresses = .*`).FindString(contentOf(file)), fmt.Sprintf("addresses = [%q]", addresses[member]))
	expect(t, "prepare --dir "+s.dir, 0)
	s.start("READINGS", "COMMANDS")
	return s
}

func TestAHubKeepsToOneOfTwoSitesWithOneInvitation(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	hub := newHub(t, 3)
	hub.start("ALL", "COMMANDS/to-north")
	office, first := hub.connect("admin"), newPinnedSite(t, hub, 0)
	var readings []string
	collect := func() {
		text := fmt.Sprint("first-", len(readings))
		first.connect("admin").store("readings.north.t", text)
		readings = append(readings, "readings.north.t="+text+"@north")
		awaitText(t, messagesOf(t, office.js, "ALL"), fmt.Sprint(readings))
	}
	collect()
	second := newPinnedSite(t, hub, 1)
	atSecond := second.connect("admin")
	for range 5 {
		atSecond.store("readings.north.t", "second")
	}
	const alarm = "two sites use this invitation"
	for _, n := range hub.nodes {
		awaitText(t, func() string { return fmt.Sprint(n.Status().Alarms) }, "site north: "+alarm)
	}
	awaitText(t, outputOf(fleetLine(hub.dir)), "1 alarm", alarm)
	collect()

	leader := hub.nodes.Leader()
	sure(office.Request("$JS.API.STREAM.LEADER.STEPDOWN.ALL", nil, generous))
	wait.Until(t, generous, "another member leads", func() bool { return hub.nodes.Leader() != leader })
	collect()

	office.store("commands.north.x", "1")
	awaitText(t, messagesOf(t, first.connect("admin").js, "COMMANDS"), "[commands.north.x=1]")
	equal(t, "the commands at the second site", messagesOf(t, atSecond.js, "COMMANDS")(), "[]")

	second.nodes[0].Kill() // it would take over if the wipe were slow
	first.nodes[0].Kill()
	if err := os.RemoveAll(filepath.Join(first.dir, "n1", "data")); err != nil {
		t.Fatal(err)
	}
	first.restart("READINGS", "COMMANDS")
	collect()
	office.store("commands.north.x", "2")
	awaitText(t, messagesOf(t, first.connect("admin").js, "COMMANDS"), "commands.north.x=2]")
}
