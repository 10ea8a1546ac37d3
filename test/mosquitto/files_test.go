package mosquitto

import (
	"crypto/pbkdf2"
	"crypto/sha512"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/node"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/wait"
)

const includeTable = "[mqtt]\ninclude = 'mosquitto.conf'\n"

func listenerAt(address string) string {
	host, port, _ := net.SplitHostPort(address)
	return fmt.Sprintf("listener %s %s\n", port, host)
}

// passwordLines gives each user its name as the password, in the form of Mosquitto 2.0.
func passwordLines(salt string, users ...string) string {
	var lines strings.Builder
	padded, encode := fmt.Appendf(nil, "%12s", salt), base64.StdEncoding.EncodeToString
	for _, user := range users {
		sum, _ := pbkdf2.Key(sha512.New, user, padded, 101, sha512.Size) // these parameters are valid
		fmt.Fprintf(&lines, "%s:$7$101$%s$%s\n", user, encode(padded), encode(sum))
	}
	return lines.String()
}

// fileSite is a node with one listener, the users admin, pump and guest, and an ACL.
type fileSite struct {
	*inprocess.Node
	t                 *testing.T
	address, settings string
}

const adminACL = "user admin\ntopic #\ntopic $SYS/#\ntopic $KV/#\ntopic $aws/#\n"

func startFileSite(t *testing.T, description servers.Cluster, acl string) *fileSite {
	t.Parallel()
	description.Tables = includeTable + description.Tables
	s := &fileSite{Node: inprocess.New(t, description), t: t, address: servers.Address(t)}
	s.settings = "password_file passwd\nacl_file acl\nsys_interval 1\n" + listenerAt(s.address)
	s.Write("mosquitto.conf", s.settings)
	s.Write("passwd", passwordLines("", "admin", "pump", "guest"))
	s.Write("acl", adminACL+acl)
	s.Start()
	s.AwaitServing()
	return s
}

func (s *fileSite) edit(name, text string) {
	s.t.Helper()
	s.Write(name, text)
	must(s.t, s.Reload())
}

// notes returns what `holdfast check` says of the files.
func (s *fileSite) notes() string {
	cfg, err := config.Load(s.File, s.Overrides, node.Check)
	must(s.t, err)
	return fmt.Sprint(cfg.Notes())
}

// loginOf has a persistent session. The user "" is anonymous.
func loginOf(user, clientID string) *packet.Login {
	return &packet.Login{
		Version: packet.V311, ClientID: clientID, HasUser: user != "", User: user, HasPassword: user != "", Password: []byte(user),
	}
}

// tryLogin returns the reason of the CONNACK.
func tryLogin(t *testing.T, address string, login *packet.Login) (*client, packet.Reason) {
	c := &client{t: t, address: address, version: login.Version}
	c.dial()
	c.send(packet.Packet{Type: packet.Connect, Login: login})
	return c, c.read().Reason
}

func (s *fileSite) logIn(login *packet.Login, filters ...string) *client {
	s.t.Helper()
	c, reason := tryLogin(s.t, s.address, login)
	if reason != packet.Success {
		s.t.Fatalf("%s cannot log in: %v", login.User, reason)
	}
	for _, filter := range filters {
		c.subscribe(filter)
	}
	return c
}

func (c *client) subscribe(filter string) {
	c.request(packet.Packet{Type: packet.Subscribe, ID: 1, Filters: []packet.Filter{{Filter: filter, QoS: 1}}}, packet.SubAck)
}

func (c *client) publish(topics ...string) {
	for _, topic := range topics {
		c.request(packet.Packet{Type: packet.Publish, ID: 1, QoS: 1, Topic: topic, Payload: []byte("on")}, packet.PubAck)
	}
}

func (c *client) next() (p packet.Packet) {
	if len(c.messages) == 0 {
		c.await(packet.Publish)
	}
	p, c.messages = c.messages[0], c.messages[1:]
	return p
}

func (c *client) expect(topics ...string) {
	c.t.Helper()
	for _, topic := range topics {
		if got := c.next().Topic; got != topic {
			c.t.Fatalf("the client got %s, want %s", got, topic)
		}
	}
}

func TestNATSAndHTTPAreNoWayAroundTheACL(t *testing.T) {
	web := servers.Address(t)
	s := startFileSite(t, servers.Cluster{Tables: fmt.Sprintf("[http]\nlisten = %q\n", web)}, "")
	for _, login := range [][2]string{{}, {"admin", "admin"}, {"(nobody)", ""}, {"(nobody)", "$2a$04$locked"}} {
		if nc, err := nats.Connect(s.ClientURL(), nats.UserInfo(login[0], login[1])); err == nil {
			nc.Close()
			t.Errorf("the NATS port admits %q", login)
		}
	}
	response, err := http.Post("http://"+web+"/v1/publish/a", "application/json", strings.NewReader("1"))
	must(t, err)
	response.Body.Close()
	if response.StatusCode != http.StatusUnauthorized {
		t.Errorf("the HTTP API responds with %s", response.Status)
	}

	s.Description.Include = "accounts { SYS { users [{user: sys, password: sys}] } }\nsystem_account: SYS"
	s.Configure()
	if err := s.Reload(); !strings.Contains(fmt.Sprint(err), "authorization {}") {
		t.Errorf("a system account that opens the port: %v", err)
	}
	s.Description.Include, s.Description.Tables = "", includeTable+"open_nats = true\n"
	s.Configure()
	must(t, s.Reload())
	s.connectNATS()
}

func (s *fileSite) connectNATS(options ...nats.Option) *nats.Conn {
	nc, err := nats.Connect(s.ClientURL(), append(options, nats.Timeout(servers.Timeout))...)
	must(s.t, err)
	s.t.Cleanup(nc.Close)
	return nc
}

func TestNoACLReachesTheSubjectsOfNATSItself(t *testing.T) {
	const accounts = `accounts { A { jetstream: enabled }
		B { jetstream: enabled, users [{user: b, password: b}], mappings { alias: "$KV.b.key" } } }`
	s := startFileSite(t, servers.Cluster{Include: accounts, Tables: "account = 'B'\n"}, "")
	login := loginOf("admin", "admin")
	login.Version = packet.V5
	admin, nc := s.logIn(login, "#", "$KV/#", "_INBOX/#", "$SYS/REQ/#", "$aws/#"), s.connectNATS(nats.UserInfo("b", "b"))
	topics := strings.Fields("$KV/b/key alias _INBOX/a _REPLY/b/a _SITE/a _STAN/a $SYS/REQ/a holdfast/fleet/a $aws/a")
	for _, topic := range topics {
		must(t, nc.Publish(strings.ReplaceAll(topic, "/", "."), nil))
	}
	must(t, nc.PublishRequest("question", "_INBOX.asked", nil))
	admin.expect("$aws/a", "question")

	all, err := nc.SubscribeSync(">")
	must(t, err)
	must(t, nc.FlushTimeout(servers.Timeout))
	admin.publish(slices.Concat([]string{"_INBOX/asked", "_INBOX/asked"}, topics)...)
	for _, want := range []string{"_INBOX.asked", "$aws.a"} {
		if m, err := all.NextMsg(servers.Timeout); err != nil || m.Subject != want {
			t.Fatalf("the NATS client got %+v (%v), want %s", m, err, want)
		}
	}
}

func TestForbiddenMessagesTakeNoPlaceInAQueue(t *testing.T) {
	s := startFileSite(t, servers.Cluster{Tables: "max_queued_messages = 4\n"}, "pattern read commands/%c\n")
	s.logIn(loginOf("pump", "p1"), "#").hangUp()
	admin := s.logIn(loginOf("admin", "admin"))
	admin.publish("commands/p1")
	admin.publish(slices.Repeat([]string{"commands/p2"}, 50)...)
	s.logIn(loginOf("pump", "p1")).expect("commands/p1")
}

func TestAStrangerWithTheSameClientIDTakesNoMessage(t *testing.T) {
	s := startFileSite(t, servers.Cluster{}, "user pump\ntopic commands/#\nuser guest\ntopic news\n")
	s.logIn(loginOf("pump", "p1"), "commands/#").hangUp()
	s.logIn(loginOf("admin", "admin")).publish("commands/open")
	stranger := s.logIn(loginOf("guest", "p1"), "news")
	stranger.publish("news")
	stranger.expect("news")
	stranger.hangUp()
	s.logIn(loginOf("pump", "p1")).expect("commands/open")
}

func TestAStrangersCleanStartErasesNoMessage(t *testing.T) {
	s := startFileSite(t, servers.Cluster{}, "user pump\ntopic commands/#\nuser guest\ntopic news\npattern read to/%c\n")
	s.logIn(loginOf("pump", "p1"), "#").hangUp()
	admin := s.logIn(loginOf("admin", "admin"))
	admin.publish("commands/open")
	clean := loginOf("guest", "p1")
	clean.CleanStart = true
	s.logIn(clean).hangUp()
	s.logIn(loginOf("guest", "p1"), "#").hangUp()
	admin.publish("to/p1")
	s.logIn(loginOf("guest", "p1")).expect("to/p1")
	s.logIn(loginOf("pump", "p1")).expect("commands/open", "to/p1")
}

func TestAUserWithTheSameACLContinuesASessionWithAWiderFilter(t *testing.T) {
	s := startFileSite(t, servers.Cluster{}, "pattern read to/%c\n")
	s.logIn(loginOf("pump", "p1"), "#").hangUp()
	s.logIn(loginOf("admin", "admin")).publish("to/p1")
	s.logIn(loginOf("guest", "p1")).expect("to/p1")
}

func TestARenamedUserGetsTheMessagesOfAWiderFilter(t *testing.T) {
	const rights = "\ntopic read cmd/1/#\ntopic deny cmd/1/secret\n"
	s := startFileSite(t, servers.Cluster{}, "user pump"+rights)
	s.logIn(loginOf("pump", "p1"), "cmd/#").hangUp()
	s.logIn(loginOf("admin", "admin")).publish("cmd/1/a")
	s.edit("acl", adminACL+"user guest"+rights)
	s.logIn(loginOf("guest", "p1")).expect("cmd/1/a")
}

func TestAReloadChecksLoginsAndWillsAgain(t *testing.T) {
	s := startFileSite(t, servers.Cluster{}, "pattern wills/%c\n")
	withWill := func(user, clientID string) *client {
		login := loginOf(user, clientID)
		login.Will = &packet.Will{Topic: "wills/" + clientID, QoS: 1}
		return s.logIn(login)
	}
	admin := s.logIn(loginOf("admin", "admin"), "wills/#")
	deleted, narrowed, changed := withWill("guest", "deleted"), withWill("pump", "narrowed"), withWill("pump", "changed")

	s.Write("acl", adminACL+"pattern wills/%c\npattern deny wills/narrowed\n")
	s.edit("passwd", passwordLines("another salt", "admin", "pump"))
	deleted.awaitEnd(deleted.socket)
	narrowed.awaitEnd(narrowed.socket)
	changed.publish("wills/changed")

	s.edit("passwd", strings.Replace(passwordLines("", "admin", "new"), "new:", "pump:", 1))
	changed.awaitEnd(changed.socket)
	admin.expect("wills/changed", "wills/changed")

	s.Write("acl", "topic dney #\n")
	if err := s.Reload(); !strings.Contains(fmt.Sprint(err), "acl:1: ") {
		t.Errorf("a reload of a bad ACL: %v", err)
	}
	admin.publish("wills/last")
	admin.expect("wills/last")
}

func TestADeviceConnectsAgainOnceItsWillIsPermitted(t *testing.T) {
	s := startFileSite(t, servers.Cluster{}, "")
	admin, login := s.logIn(loginOf("admin", "admin"), "wills/#"), loginOf("pump", "pump")
	login.Will = &packet.Will{Topic: "wills/pump", QoS: 1}
	pump := s.logIn(login)
	s.edit("acl", adminACL+"pattern wills/%c\n")
	pump.awaitEnd(pump.socket)
	admin.publish("wills/none")
	admin.expect("wills/none")
	s.logIn(login).conn.Close()
	admin.expect("wills/pump")
}

func TestAReloadOpensAndClosesListeners(t *testing.T) {
	s := startFileSite(t, servers.Cluster{}, "")
	s.address = servers.Address(t)
	s.edit("mosquitto.conf", s.settings+listenerAt(s.address)+"max_connections 1\n")
	pump := s.logIn(loginOf("pump", "p1"))
	if _, reason := tryLogin(t, s.address, loginOf("pump", "p2")); !reason.Failed() {
		t.Error("max_connections has no effect")
	}
	must(t, s.Reload())
	s.Write("mosquitto.conf", s.settings)
	if err := s.Reload(); !strings.Contains(fmt.Sprint(err), "nothing listens") {
		t.Fatalf("a reload that cuts a device off: %v", err)
	}
	must(t, s.AllowLoss())
	must(t, s.Reload())
	pump.awaitEnd(pump.socket)
}

func TestTheTopicsBelowSYSFollowTheClientsAndTheACL(t *testing.T) {
	s := startFileSite(t, servers.Cluster{}, "user pump\ntopic #\n")
	admin := s.logIn(loginOf("admin", "admin"), "$SYS/broker/clients/connected")
	if p := admin.next(); string(p.Payload) != "1" || !p.Retain {
		t.Errorf("the first value is %+v", p)
	}
	pump := s.logIn(loginOf("pump", "p1"), "$SYS/#", "#")
	admin.publish("$SYS/broker/clients/connected")
	if p := admin.next(); string(p.Payload) != "2" || p.Retain {
		t.Errorf("the second value is %+v", p)
	}
	admin.publish("last")
	pump.expect("last")
}

func TestALargerLimitOfTheFileAdmitsLargerMessages(t *testing.T) {
	s := startFileSite(t, servers.Cluster{}, "")
	s.edit("mosquitto.conf", s.settings+"message_size_limit 1500000\n")
	admin := s.logIn(loginOf("admin", "admin"), "#")
	for size, topic := range map[int]string{1500001: "larger", 1500000: "largest"} {
		admin.request(packet.Packet{Type: packet.Publish, ID: 1, QoS: 1, Topic: topic, Payload: make([]byte, size)}, packet.PubAck)
	}
	admin.publish("last")
	admin.expect("largest", "last")
}

func TestMaxKeepaliveLocksOutNoDeviceOfMQTT3(t *testing.T) {
	s := startFileSite(t, servers.Cluster{}, "")
	s.edit("mosquitto.conf", s.settings+"max_keepalive 30\n")
	for _, seconds := range []uint16{0, 60} {
		login := loginOf("admin", fmt.Sprint("device", seconds))
		login.KeepAlive = seconds
		s.logIn(login)
	}
}

func TestLoginsThatKeepFailingAreAFinding(t *testing.T) {
	s := startFileSite(t, servers.Cluster{Settings: "findings_after = '1s'"}, "")
	cause := func() string {
		for _, f := range s.Status().Findings {
			if f.Kind == "mqtt_failed_logins" {
				return f.Cause
			}
		}
		return ""
	}
	wait.Until(t, servers.Timeout, "the finding", func() bool {
		c, _ := tryLogin(t, s.address, loginOf("valve", "v1"))
		c.conn.Close()
		return strings.Contains(cause(), "127.0.0.1 (the password file lacks the user)")
	})
	s.edit("passwd", passwordLines("", "valve"))
	s.logIn(loginOf("valve", "v1"))
	wait.Until(t, servers.Timeout, "the end of the finding", func() bool { return cause() == "" })
}

func TestASlowDeviceHasTimeForItsHandshake(t *testing.T) {
	response, err := http.Get(startNode(t, servers.Address(t)).MonitorURL() + "/varz")
	must(t, err)
	defer response.Body.Close()
	var varz server.Varz
	must(t, json.NewDecoder(response.Body).Decode(&varz))
	if varz.MQTT.TLSTimeout < 10 {
		t.Errorf("a handshake has %v s, and microcontrollers compute for 6 s", varz.MQTT.TLSTimeout)
	}
}

func BenchmarkReloadWith10000Users(b *testing.B) {
	var users []string
	var acl strings.Builder
	for i := range 10_000 {
		users = append(users, fmt.Sprint("device", i))
		fmt.Fprintf(&acl, "user device%[1]d\ntopic write sensors/%[1]d/#\ntopic read commands/%[1]d/+\n", i)
	}
	n := inprocess.New(b, servers.Cluster{Tables: includeTable})
	n.Write("mosquitto.conf", "password_file passwd\nacl_file acl\n"+listenerAt(servers.Address(b)))
	n.Write("passwd", passwordLines("", users...))
	n.Write("acl", acl.String())
	n.Start()
	n.AwaitServing()
	for b.Loop() {
		must(b, n.Reload())
	}
}
