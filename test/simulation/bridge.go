package simulation

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
	"holdfast/test/servers/farbroker"
)

// hasBridge reports whether the plant of a seed has a bridge. The small seeds have none, because tests rely on what their runs come to.
func hasBridge(seed uint64) bool { return seed > 100 }

// cloud is the far side of the plant's bridge. It gets all readings, and sends numbered commands to a valve. It also
// retains the values of a gauge, and forgets them with its filters now and then.
type cloud struct {
	world    *world
	broker   farbroker.Broker
	valve    *device
	gauge    *device
	witness  *device // asks for its values at the end
	lamp     *device // asks for the bridge's state at the end
	values   int     // that the gauge has published
	commands []string
	settings []uint64   // the sequence with which the site has last retained each, or 0
	line     *cloudLine // the newest

	doubtful map[string]int // by the cloud's topic, the fetched copies that the site cannot tell from commands
	repeated map[string]int // by the site's topic, how often the cloud has given a command again

	downUntil, refusesUntil int64
	refused                 map[string]bool // by the topics at the site
}

func newCloud(w *world) *cloud {
	c := &cloud{world: w, refused: map[string]bool{}, doubtful: map[string]int{}, repeated: map[string]int{}}
	c.broker.JudgeLogin = c.followLogin
	c.broker.Judge = c.judge
	c.broker.InFlight = []int{0, 4, 100}[w.random.IntN(3)]
	c.valve = w.addDevice(&device{id: "valve", version: packet.V5, persistent: true, filter: packet.Filter{Filter: "cmd/#", QoS: 1}})
	c.gauge = w.addDevice(&device{id: "gauge", version: packet.V5})
	c.broker.Values = map[string]string{}
	w.after(second, c.act)
	return c
}

const cloudPrefix = "site/"

func (p *process) bridges() []*bridge.Settings {
	plant := p.host.world.clients.plant
	if plant == nil || plant.cloud == nil {
		return nil
	}
	s := bridge.Defaults("cloud")
	s.Addresses = []string{"cloud"}
	s.KeepAlive, s.AckTimeout = time.Second, time.Second
	s.Out = []mqttlog.Route{{Pattern: plantName + ".>", To: cloudPrefix, QoS: 1}, {Pattern: "cmd.>", To: cloudPrefix, QoS: 1}}
	s.Out = append(s.Out, mqttlog.Route{Pattern: "gauge.>", To: cloudPrefix, QoS: 1})
	s.ResendsRetained = true
	s.Resubscribes = plant.cloud.hasSettings()
	s.NotifiesHere, s.NotificationTopic = true, linkTopic
	s.In = []mqttlog.Route{{Pattern: "site.cmd.>", From: cloudPrefix, QoS: 1}, {Pattern: "site.setting.>", From: cloudPrefix, QoS: 1}}
	s.Dial = func(_ string, report func(bridge.Event)) bridge.Socket { return plant.cloud.dial(p, report) }
	return []*bridge.Settings{&s}
}

// isInvalidReading reports whether the cloud never takes a reading.
func isInvalidReading(topic string) bool { return strings.HasSuffix(topic, "13") }

var cloudRefusals = []farbroker.Verdict{
	{Reason: packet.NotAuthorized}, {Reason: packet.QuotaExceeded}, {Reason: packet.UnspecifiedError}, {IsSilent: true}, {HangsUp: true},
}

func (c *cloud) judge(p *packet.Packet) (v farbroker.Verdict) {
	switch {
	case strings.HasPrefix(p.Topic, cloudPrefix+"gauge/"): // a value with QoS 0 has no response that could refuse it
		return v
	case isInvalidReading(p.Topic):
		v.Reason = packet.PayloadFormatInvalid
	case c.world.now < c.refusesUntil && c.world.chance(0.5):
		v = cloudRefusals[c.world.random.IntN(len(cloudRefusals))]
	default:
		return v
	}
	c.refused[strings.TrimPrefix(p.Topic, cloudPrefix)] = true
	c.world.checks.saw(fmt.Sprintf("refusal %+v", v))
	return v
}

func (c *cloud) act() {
	w := c.world
	if w.clients.quiet {
		return
	}
	w.after(w.between(50*millisecond, 500*millisecond), c.act)
	if leader := w.leader(); leader != nil && leader.member.Machine().Account("").MQTT().IsOpen() {
		c.followSettings(leader.member.Machine())
	}
	switch draw := w.random.IntN(40); {
	case c.line == nil:
	case draw == 0:
		c.broker.HangUp()
		c.downUntil = w.now + w.often(0, 3*second)
	case draw == 1:
		c.line.hangs = true
		w.checks.saw("line to the cloud hung")
	case draw == 2:
		c.broker.HasSession = false
	case draw < 6:
		c.refusesUntil = w.now + w.between(0, second)
	case draw == 6:
		c.broker.Crash()
		w.checks.saw("cloud forgot its filters and values")
	case draw < 9 && c.hasSettings():
		c.addSetting()
	case draw < 20 && c.gauge.isConnected():
		c.values++
		c.gauge.publish(fmt.Sprint("gauge/", c.values%gaugeTopics), fmt.Sprint(c.values), byte(draw%2), true)
	case c.valve.subscribed:
		c.commands = append(c.commands, fmt.Sprint("cmd/", len(c.commands)))
		c.command(c.commands[len(c.commands)-1], c.hasSettings() && draw%4 == 0)
	}
}

func (c *cloud) command(topic string, isRetained bool) {
	if isRetained {
		c.broker.Values[cloudPrefix+topic] = "x"
	}
	c.broker.Command(packet.Packet{Topic: cloudPrefix + topic, Payload: []byte("x"), Retain: isRetained})
}

const gaugeTopics = 5

// linkTopic has the bridge's state at the site.
const linkTopic = "link"

// missing says what the cloud still waits for.
func (c *cloud) missing(state *machine.Machine) string {
	if len(c.broker.Pending) > 0 || len(c.broker.Filters) == 0 {
		return "the cloud has unacknowledged commands, or no subscription"
	}
	hasAll := c.followSettings(state)
	if !hasAll {
		return "the site lacks a setting of the cloud"
	}
	if c.witness == nil {
		c.witness = c.world.addDevice(&device{id: "witness", version: packet.V5, filter: packet.Filter{Filter: "gauge/#", QoS: 1}})
		c.lamp = c.world.addDevice(&device{id: "lamp", version: packet.V5, filter: packet.Filter{Filter: linkTopic, QoS: 1}})
	}
	if got := c.lamp.got; len(got) == 0 || got[len(got)-1].payload != "1" {
		return "the state of the bridge is not 1"
	}
	retained := map[string]string{}
	for _, a := range c.witness.got {
		retained[a.topic] = a.payload
	}
	if len(retained) < len(state.Account("").MQTT().RetainedMatching("gauge.>")) {
		return "a new subscriber lacks the gauge's values"
	}
	for _, topic := range slices.Sorted(maps.Keys(retained)) {
		// A later value with QoS 0 may have crossed, and then have missed the log.
		here, _ := strconv.Atoi(retained[topic])
		if there, _ := strconv.Atoi(c.broker.Values[cloudPrefix+topic]); there < here {
			return fmt.Sprintf("the cloud retains %d on %s, and the site %d", there, topic, here)
		}
	}
	return ""
}

// cloudLine is a bridge.Socket.
type cloudLine struct {
	world    *world
	conn     farbroker.Conn
	up, down int64 // when the last bytes arrive
	hangs    bool

	dialedAt    int64
	lacksFilter bool // an earlier line has ended before all its subscriptions were logged
	isNew       bool // it has begun a new session
}

func (c *cloud) dial(p *process, report func(bridge.Event)) *cloudLine {
	l := &cloudLine{world: c.world, dialedAt: c.world.now}
	b := p.member.Machine().Account("").MQTT().Bridges()[0].Bridge
	l.lacksFilter = len(b.Far.Filters) < len(b.In)
	respond := func(e bridge.Event) { l.carry(&l.down, func() { p.put(mailMessage, func() { report(e) }) }) }
	l.conn.Broker = &c.broker
	l.conn.Write = func(data []byte) { respond(bridge.Event{Data: data}) }
	l.conn.Close = func() { respond(bridge.Event{Err: io.EOF}) }
	if c.world.now < c.downUntil {
		l.conn.Close()
	} else {
		respond(bridge.Event{})
	}
	c.line = l
	return l
}

func (l *cloudLine) carry(last *int64, arrive func()) {
	w := l.world
	*last = max(*last, w.now+w.often(millisecond, 50*millisecond))
	w.at(*last, func() {
		if !l.hangs {
			arrive()
		}
	})
}

func (l *cloudLine) Send(packets []byte) {
	data := slices.Clone(packets)
	l.world.trace.bytes(l.world.now, data)
	l.carry(&l.up, func() {
		c := l.world.clients.plant.cloud
		before := c.broker.Subscribes
		l.isNew = l.isNew || !c.broker.HasSession
		l.conn.Read(data, time.Duration(l.world.now))
		if c.hasSettings() && c.broker.Subscribes > before {
			c.followFetch(l)
		}
	})
}

// Close lets the bytes in flight arrive, perhaps after those of the next line.
func (l *cloudLine) Close() {}

// deadLetters returns the topics of those that the state keeps.
func deadLetters(state *machine.Machine) (topics []string) {
	for _, s := range state.Account("").MQTT().Bridges() {
		for _, d := range s.Window(0) {
			if d.Refusal() != 0 {
				topics = append(topics, strings.ReplaceAll(state.StreamOf(d.Place().Stream).SubjectOf(d.Place().Seq), ".", "/"))
			}
		}
	}
	return topics
}

// check: each stored reading has reached the cloud or is a dead letter, and only a refused one was overtaken. Each command has
// reached the valve in order, and none has come back. All leaders have used one client ID.
func (c *cloud) check(state *machine.Machine, stored []string) {
	w, letters := c.world, deadLetters(state)
	var got []string
	for _, p := range c.broker.Got {
		if !strings.HasPrefix(p.Topic, cloudPrefix+"gauge/") {
			got = append(got, strings.TrimPrefix(p.Topic, cloudPrefix))
		}
	}
	for _, topic := range stored {
		if slices.Contains(got, topic) == isInvalidReading(topic) || slices.Contains(letters, topic) != isInvalidReading(topic) {
			w.fail("the cloud has got %s %d times, and the dead letters are %v", topic, count(got, topic), letters)
		}
	}
	isRefused := func(topic string) bool { return c.refused[topic] }
	if got, want := slices.DeleteFunc(firsts(got), isRefused), slices.DeleteFunc(firsts(stored), isRefused); !slices.Equal(got, want) {
		w.fail("the cloud has other readings than the stream: %s", difference(got, want))
	}
	arrived := w.clients.plant.topicsOf(c.valve)
	for _, topic := range c.commands {
		if got, want := count(arrived, topic), 1+c.repeated[topic]; got < want {
			w.fail("the valve has got %s %d times, and the cloud has given it %d times", topic, got, want)
		}
	}
	if got := firsts(arrived); !slices.Equal(got, c.commands) {
		w.fail("the valve has other commands than the cloud has sent: %s", difference(got, c.commands))
	}
	hasOtherID := func(l packet.Login) bool { return l.ClientID != c.broker.Logins[0].ClientID }
	if len(c.broker.Faults) > 0 || slices.ContainsFunc(c.broker.Logins, hasOtherID) {
		w.fail("the bridge has changed its client ID, or has broken limits: %q", c.broker.Faults)
	}
}
