package mosquitto

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/tier"
)

func TestWillsSizesAndWindowsAreAsInMosquitto(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "mosquitto", tools+"usr/sbin/mosquitto")
	for seed := range uint64(*seeds / 5) { // each starts both brokers
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			n := inprocess.New(t, servers.Cluster{Tables: includeTable})
			n.Write("acl", "topic open/#\ntopic queued/#\ntopic read closed/#\n")
			limits := []string{"", "message_size_limit 2000\n", "max_packet_size 70000\n", "max_packet_size 2000000\n"}
			settings := fmt.Sprintf("allow_anonymous true\nacl_file %s\nmax_inflight_messages %d\n%s",
				n.Member.Path("acl"), []int{1, 7, 20}[seed%3], limits[seed%4])
			theirs, ours := servers.Address(t), servers.Address(t)
			runMosquitto(t, settings+listenerAt(theirs), theirs)
			n.Write("mosquitto.conf", settings+listenerAt(ours))
			n.Start()
			n.AwaitServing()

			want, got := playDevices(t, seed, theirs), playDevices(t, seed, ours)
			for i := range want {
				if got[i] != want[i] {
					t.Errorf("%sMosquitto: %s\nHoldfast:  %s", settings, want[i], got[i])
				}
			}
		})
	}
}

// deviceScript plays one device after another at one broker. What it draws does not depend on the broker's responses.
type deviceScript struct {
	*script
	address string
	watcher *client
}

// playDevices returns a line for each device, with what it has done and seen.
func playDevices(t *testing.T, seed uint64, address string) (lines []string) {
	s := deviceScript{script: &script{t: t, random: rand.New(rand.NewPCG(seed, 2))}, address: address}
	s.watcher, _ = tryLogin(t, address, loginOf("", "watcher"))
	s.watcher.subscribe("open/#")
	s.watcher.subscribe("closed/#")
	for i := range 20 {
		login := loginOf("", fmt.Sprint("device", i))
		login.Version = pick(s.script, packet.V31, packet.V311, packet.V5, packet.V5)
		outcome := pick(s.script, s.leaveAWill, s.publishASize, s.fetchABacklog, s.setIdleFlags)(login)
		lines = append(lines, fmt.Sprintf("level %d %s; the watcher gets %q", login.Version, outcome, s.watched()))
	}
	return lines
}

// watched returns the watcher's messages up to a marker. That is a will, so it comes behind all earlier wills.
func (s *deviceScript) watched() (messages []string) {
	login := loginOf("", fmt.Sprint("marker", s.nextID()))
	login.Will = &packet.Will{Topic: "open/marker", QoS: 1}
	marker, _ := tryLogin(s.t, s.address, login)
	marker.hangUp()
	for {
		p := s.watcher.next()
		s.watcher.acknowledge(true)
		if p.Topic == login.Will.Topic {
			return messages
		}
		messages = append(messages, fmt.Sprint(p.Topic, " ", len(p.Payload)))
	}
}

func (s *deviceScript) leaveAWill(login *packet.Login) string {
	will := &packet.Will{Topic: pick(s.script, "open/will", "closed/will"), QoS: pick[byte](s.script, 1, 2), Retain: s.oneIn(2)}
	will.Payload = make([]byte, pick(s.script, 0, 10, 2000, 2001, 65535))
	login.Will = will
	c, reason := tryLogin(s.t, s.address, login)
	if reason == packet.Success {
		c.hangUp()
	}
	return fmt.Sprintf("has a will of %d bytes on %s: %v", len(will.Payload), will.Topic, reason)
}

func (s *deviceScript) publishASize(login *packet.Login) string {
	size := pick(s.script, 2000, 2001, 100_000, 1_500_000, 1_500_000, 8_000_000)
	c, _ := tryLogin(s.t, s.address, login)
	return fmt.Sprintf("publishes %d bytes: %s", size, c.tryPublish("open/large", size))
}

// tryPublish returns "acknowledged", "refused" or "closed".
func (c *client) tryPublish(topic string, size int) string {
	publish := packet.Packet{Type: packet.Publish, ID: 1, QoS: 1, Topic: topic, Payload: make([]byte, size)}
	switch p, isOpen := c.exchange(packet.Append(nil, c.version, &publish)); {
	case !isOpen:
		return "closed"
	case p.Reason.Failed():
		return "refused"
	}
	return "acknowledged"
}

// exchange sends bytes, and returns the next packet unless the broker ends the connection.
func (c *client) exchange(raw []byte) (p packet.Packet, isOpen bool) {
	must(c.t, c.socket.SetWriteDeadline(time.Now().Add(servers.Timeout)))
	_, _ = c.socket.Write(raw) // the read fails too
	response, err := c.conn.Read()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("%s does not respond", c.address)
	}
	if response == nil || response.Type == packet.Disconnect {
		return p, false
	}
	// Package packet refuses this reason in a PUBACK; see differences.md.
	if response.Type != packet.PubAck || response.Reason != packet.PacketTooLarge {
		must(c.t, err)
	}
	return *response, true
}

func (s *deviceScript) fetchABacklog(login *packet.Login) string {
	topic, count := "queued/"+login.ClientID, pick(s.script, 3, 25)
	connect := packet.Packet{Type: packet.Connect, Login: login}
	if login.Version == packet.V5 {
		// Mosquitto lets a higher receive maximum replace max_inflight_messages; see differences.md.
		connect.Properties = &packet.Properties{SessionExpiry: new(uint32(3600)), ReceiveMaximum: pick[uint16](s.script, 0, 1)}
	}
	c := &client{t: s.t, address: s.address, version: login.Version}
	c.connect(connect)
	c.subscribe(topic)
	c.hangUp()
	s.watcher.publish(slices.Repeat([]string{topic}, count)...)
	c.connect(connect)
	c.await(packet.Publish)
	c.ping()
	window := len(c.messages)
	for range count {
		c.acknowledge(true)
		c.next()
	}
	return fmt.Sprintf("gets %d of %d queued messages at once", window, count)
}

// setIdleFlags sends one packet with flags that MQTT forbids, and that mean nothing.
func (s *deviceScript) setIdleFlags(login *packet.Login) string {
	encode := func(p packet.Packet) []byte { return packet.Append(nil, login.Version, &p) }
	ping := encode(packet.Packet{Type: packet.PingReq})
	topic := "queued/" + login.ClientID
	publish := encode(packet.Packet{Type: packet.Publish, Topic: topic})
	var ackFlags byte
	kind := pick(s.script, "PUBLISH", "PINGREQ", "PUBACK")
	switch kind {
	case "PUBLISH":
		publish[0] |= 0x08
	case "PINGREQ":
		ping[0] |= 0x02
	case "PUBACK":
		ackFlags = 0x02
	}
	c, _ := tryLogin(s.t, s.address, login)
	c.subscribe(topic)
	s.watcher.publish(topic)
	ack := encode(packet.Packet{Type: packet.PubAck, ID: c.next().ID})
	ack[0] |= ackFlags
	pong, _ := c.exchange(append(ack, ping...))
	echo, _ := c.exchange(publish)
	return fmt.Sprintf("sets flags in its %s, and gets %v and %q with DUP %t", kind, pong.Type, echo.Topic, echo.Duplicate)
}

func TestADeviceGetsAwayWithWhatMosquittoOverlooks(t *testing.T) {
	s := startFileSite(t, servers.Cluster{}, "")
	sloppy := &packet.Properties{MessageExpiry: new(uint32(0)), ResponseTopic: "#"}
	reader, writer := loginOf("admin", "reader"), loginOf("admin", "writer")
	reader.Version, writer.Version = packet.V5, packet.V5
	writer.Will = &packet.Will{Topic: "will", QoS: 1, Properties: sloppy}
	watcher, device := s.logIn(reader, "#"), s.logIn(writer)
	device.send(packet.Packet{Type: packet.PingResp})
	device.request(packet.Packet{Type: packet.Publish, ID: 1, QoS: 1, Topic: "value", Properties: sloppy}, packet.PubAck)
	device.hangUp()
	for _, topic := range []string{"value", "will"} {
		if p := watcher.next(); p.Topic != topic || p.Properties != nil {
			t.Errorf("got %s with %+v, want %s without properties", p.Topic, p.Properties, topic)
		}
	}
	if !strings.Contains(s.notes(), "takes over its persistent session; docs/reference/mosquitto.md") {
		t.Errorf("the check does not point to the remaining differences: %s", s.notes())
	}
}

func TestStrictPatternsKeepAnIDWithASlashFromTheTopicsOfAnother(t *testing.T) {
	s := startFileSite(t, servers.Cluster{}, "pattern own/%c/#\npattern deny own/%c/admin/#\npattern users/%u\n")
	if !strings.Contains(s.notes(), "can reach topics of pump") {
		t.Errorf("the check does not name the risk: %s", s.notes())
	}
	admin, stranger := s.logIn(loginOf("admin", "admin"), "#"), s.logIn(loginOf("guest", "pump/admin"))
	stranger.publish("own/pump/admin/denied")
	s.logIn(loginOf("guest", "pump/state")).publish("own/pump/state/before")
	inner := s.logIn(loginOf("guest", "pump/inner"))
	s.Description.Tables += "strict_patterns = true\n"
	s.Configure()
	must(t, s.Reload())
	inner.publish("own/pump/inner/after", "users/guest")
	s.logIn(loginOf("pump", "pump")).publish("own/pump/state")
	admin.expect("own/pump/state/before", "users/guest", "own/pump/state")
	if strings.Contains(s.notes(), "slash") {
		t.Errorf("the check still names the risk: %s", s.notes())
	}
}

func TestTheCheckNamesTheDifferencesThatTheFilesCanMeet(t *testing.T) {
	s := startFileSite(t, servers.Cluster{}, "")
	const quiet = "max_inflight_messages 20\nmax_packet_size 5000\n"
	for _, c := range []struct{ settings, acl, want string }{
		{"", "", "`max_inflight_messages 20`"},
		{"", "", "above 8388608 bytes"},
		{"queue_qos0_messages true", "", "QoS 0 waits for the disk"},
		{"log_dest topic", "", "$SYS/broker/log"},
		{"message_size_limit 9", "", "0x97"},
		{"max_inflight_bytes 9", "", "more than max_inflight_bytes"},
		{"max_qos 1\rmax_keepalive 60", "", "mosquitto.conf: a line ends with CR alone"},
		{"", "# comment\rtopic b", "acl: a line ends with CR alone"},
		{"", "topic holdfast/fleet/#", "acl:1: NATS reserves"},
	} {
		s.Write("mosquitto.conf", s.settings+quiet)
		s.Write("acl", "topic #\r\ntopic $SYS/#\r\n")
		before := s.notes()
		s.Write("mosquitto.conf", s.settings+c.settings)
		s.Write("acl", c.acl)
		if after := s.notes(); strings.Contains(before, c.want) || !strings.Contains(after, c.want) {
			t.Errorf("%q\nwithout the cause: %s\nwith it: %s", c, before, after)
		}
	}
}

func TestThePortOfTheNodeServesSYSToUsersThatMayReadIt(t *testing.T) {
	t.Parallel()
	const accounts = `accounts {
		A { jetstream: enabled, users [{user: a, password: a}, {user: narrow, password: narrow, permissions { subscribe { deny: "$SYS.broker.>" } }}] }
		B { jetstream: enabled, users [{user: b, password: b}] } }`
	s := &fileSite{t: t, address: servers.Address(t)}
	s.Node = inprocess.Start(t, servers.Cluster{Include: accounts, Tables: fmt.Sprintf("[mqtt]\nlisten = %q\n", s.address)})
	if p := s.logIn(loginOf("a", "a"), "$SYS/broker/uptime").next(); !strings.HasSuffix(string(p.Payload), " seconds") {
		t.Errorf("the uptime is %q", p.Payload)
	}
	narrow := s.logIn(loginOf("narrow", "narrow"), "$SYS/#", "#")
	narrow.publish("last")
	narrow.expect("last")
	if p := s.logIn(loginOf("b", "b"), "$SYS/broker/publish/messages/received").next(); string(p.Payload) != "0" {
		t.Errorf("the other account counts %s messages", p.Payload)
	}
}
