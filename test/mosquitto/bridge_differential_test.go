package mosquitto

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/servers/natsserver"
	"holdfast/test/slowline"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

var bridgeSeeds = flag.Int("bridge-seeds", 6, "how many seeded blocks both bridges get")

// The rule: with the same block, traffic and cuts, both ends get the same messages and retain the same values as with Mosquitto.
func TestABlockBridgesTheSameAsInMosquitto(t *testing.T) {
	tier.Long(t)
	for seed := range *bridgeSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := &bridgeScript{t: t, random: rand.New(rand.NewPCG(uint64(seed), 0)), hasNATS: seed%2 == 1}
			s.version = []string{"mqttv311", "mqttv50", "mqttv31"}[seed/2%3]
			if s.hasNATS {
				s.version = "mqttv311"
			}
			s.start(s.drawBlock())
			s.run()
		})
	}
}

// The ends of a bridge.
const (
	siteEnd = iota
	farEnd
)

// bridgeScript drives two bridges in step: Mosquitto's, and then Holdfast's. Each has a far broker of its own.
type bridgeScript struct {
	t       *testing.T
	random  *rand.Rand
	hasNATS bool // as the far broker
	version string

	flows         []flow
	stateTopic    string
	notifiesThere bool

	lines [2]*slowline.Line
	ends  [2][2]*bridgeEnd // by end, and then by bridge
	sent  int
}

// flow is one direction of a line `topic`.
type flow struct {
	from     int    // an end
	prefix   string // of its topics at that end
	isTwoWay bool
}

func (s *bridgeScript) draw(choices ...string) string { return choices[s.random.IntN(len(choices))] }

func (s *bridgeScript) drawBlock() string {
	block := "remote_clientid site\nrestart_timeout 1\nbridge_protocol_version " + s.version + "\n"
	block += s.draw("", "", "try_private false\n")
	block += s.draw("cleansession true\nlocal_cleansession false\n", "", "")
	s.stateTopic = s.draw("$SYS/broker/connection/site/state", "link/state")
	s.notifiesThere = true
	if s.stateTopic[0] != '$' {
		s.notifiesThere = s.random.IntN(3) > 0
		block += fmt.Sprintf("notification_topic %s\nnotifications_local_only %t\n", s.stateTopic, !s.notifiesThere)
	}
	for i, direction := range []string{"out", "in", "both", s.draw("out", "in", "both")} {
		family := fmt.Sprintf("f%d/", i)
		prefixes := [2]string{siteEnd: s.draw("", "here/"), farEnd: s.draw("", "there/")}
		for from, oneWay := range [2]string{siteEnd: "out", farEnd: "in"} {
			if direction == oneWay || direction == "both" {
				s.flows = append(s.flows, flow{from: from, prefix: prefixes[from] + family, isTwoWay: direction == "both"})
			}
			if direction == oneWay { // perhaps an earlier line without a prefix, for one of the topics
				block += s.draw("", fmt.Sprintf("topic %sa %s 1\n", prefixes[from]+family, direction))
			}
		}
		block += fmt.Sprintf("topic %s%s %s 1 %s %s\n", family, s.draw("#", "+"), direction, cmp.Or(prefixes[siteEnd], `""`), cmp.Or(prefixes[farEnd], `""`))
	}
	return block
}

func (s *bridgeScript) start(block string) {
	s.t.Logf("nats-server is the far side: %t\n%s", s.hasNATS, block)
	startFar := startMosquitto
	if s.hasNATS {
		startFar = startNATSBroker
	}
	for i, runSite := range [...]func(t *testing.T, settings, address string){runMosquitto, runHoldfast} {
		site, far := servers.Address(s.t), startFar(s.t)
		line := slowline.Start(s.t, far)
		s.lines[i] = line
		s.ends[farEnd][i] = watchEnd(s.t, far, s.stateTopic)
		runSite(s.t, listenerAt(site)+"allow_anonymous true\nconnection cloud\naddress "+line.Address()+"\n"+block, site)
		s.ends[siteEnd][i] = watchEnd(s.t, site, s.stateTopic)
	}
}

func startNATSBroker(t *testing.T) (address string) {
	address = servers.Address(t)
	natsserver.Start(t, fmt.Sprintf("server_name: far\nmqtt { listen: %q, ack_wait: 1s }", address), natsserver.JetStream)
	return address
}

func runHoldfast(t *testing.T, settings, _ string) {
	site := inprocess.New(t, servers.Cluster{Tables: includeTable + "open_nats = true\n"})
	site.Write("mosquitto.conf", settings)
	site.Start()
	site.AwaitServing()
}

func (s *bridgeScript) run() {
	const cuts = 2
	s.awaitState("1")
	s.compare()
	for range cuts {
		s.publish(true)
		s.compare()
		for _, line := range s.lines {
			line.Cut()
		}
		s.awaitState("0")
		s.publish(false)
		s.retainAtFarEnd()
		for _, line := range s.lines {
			line.Mend()
		}
		s.awaitState("1")
		s.compare()
	}
}

func (s *bridgeScript) awaitState(want string) {
	s.t.Logf("the state becomes %s", want)
	for at, both := range s.ends {
		for _, e := range both {
			for e.state != want && (at == siteEnd || s.notifiesThere) {
				e.take()
			}
		}
	}
}

func (s *bridgeScript) publish(isUp bool) {
	for range 25 {
		s.sent++
		f := s.flows[s.random.IntN(len(s.flows))]
		if !isUp && f.from == farEnd && s.version == "mqttv50" { // Mosquitto asks for no lasting session there
			continue
		}
		topic := s.draw("", "", "", "other/") + f.prefix + s.draw("a", "b", "c/d")
		p := mqttclient.Message(1, topic, fmt.Sprint("event ", s.sent))
		// Mosquitto swaps the values of a two-way topic if they differ at a connection.
		mayRetain := !f.isTwoWay || (isUp && f.from == siteEnd)
		if mayRetain && s.random.IntN(2) == 0 {
			p = mqttclient.Retained(1, topic, fmt.Sprint("value ", s.sent))
		}
		if !isUp && f.from == siteEnd && s.random.IntN(3) == 0 { // no queue keeps it, so only the last retained value crosses
			p.QoS = 0
			p.Topic = f.prefix + "unqueued"
		}
		s.t.Logf("end %d publishes %s with QoS %d", f.from, mqttclient.Text(p), p.QoS)
		for _, e := range s.ends[f.from] {
			must(s.t, e.client.Publish(p))
			e.await(e.mark("unbridged/"))
		}
	}
}

// retainAtFarEnd gives each filter a new value, so that the next comparison waits until both bridges have subscribed again.
func (s *bridgeScript) retainAtFarEnd() {
	for _, f := range s.flows {
		for _, e := range s.ends[farEnd] {
			if f.from == farEnd {
				e.client.Retains(fmt.Sprint(f.prefix, s.sent), "value 0")
			}
		}
	}
}

// compare waits until nothing differs. Arrivals are never forgotten, so a wrong or a missing one cannot pass.
func (s *bridgeScript) compare() {
	wait.For(s.t, servers.Timeout, "the same at both bridges", func() (err error) {
		s.flush()
		s.flush() // for echoes and acknowledgements
		for at, both := range s.ends {
			theirs, ours := both[0], both[1]
			if want, got := theirs.retained(), ours.retained(); !maps.Equal(got, want) {
				err = errors.Join(err, fmt.Errorf("end %d retains\n%q, and with Mosquitto\n%q", at, got, want))
			}
			all := maps.Clone(theirs.arrivals)
			maps.Copy(all, ours.arrivals)
			for text := range all {
				want, got := theirs.arrivals[text], ours.arrivals[text]
				// nats-server repeats by a timer, and each connection may repeat a retained value.
				mayRepeat := s.hasNATS || strings.Contains(text, " value ")
				if (got == 0) != (want == 0) || (got > want && !mayRepeat) {
					err = errors.Join(err, fmt.Errorf("end %d has got %q %d times, and with Mosquitto %d times", at, text, got, want))
				}
			}
		}
		return err
	})
}

// flush sends a mark behind the messages of each flow, and waits for it at the other end.
func (s *bridgeScript) flush() {
	for _, f := range s.flows {
		for i, e := range s.ends[f.from] {
			s.ends[1-f.from][i].await(e.mark(f.prefix))
		}
	}
}

// bridgeEnd is a client that subscribes to everything at one broker.
type bridgeEnd struct {
	t                   *testing.T
	client              *mqttclient.Client
	address, stateTopic string
	state               string
	arrivals            map[string]int // by topic and payload
	marks               int
}

const allStates = "$SYS/broker/connection/+/state"

func watchEnd(t *testing.T, address, stateTopic string) *bridgeEnd {
	c := mqttclient.Connect(t, address, mqttclient.Options{ID: "watcher"}).Subscribes(0, "#", allStates)
	return &bridgeEnd{t: t, client: c, address: address, stateTopic: stateTopic, arrivals: map[string]int{}}
}

func (e *bridgeEnd) take() (payload string) {
	p := e.client.Take()
	if p.Topic == e.stateTopic {
		e.state = string(p.Payload)
	} else if !strings.HasSuffix(p.Topic, "/mark") {
		e.arrivals[mqttclient.Text(p)]++
	}
	return string(p.Payload)
}

func (e *bridgeEnd) mark(prefix string) (payload string) {
	e.marks++
	payload = fmt.Sprintln(e.address, e.marks)
	e.client.Publishes(1, prefix+"mark", payload)
	return payload
}

func (e *bridgeEnd) await(payload string) {
	for e.take() != payload {
	}
}

// retained returns the values by their topics.
func (e *bridgeEnd) retained() map[string]string {
	reader := mqttclient.Connect(e.t, e.address, mqttclient.Options{}).Subscribes(0, "#", allStates)
	defer reader.Close()
	must(e.t, reader.Ping())
	values, end := map[string]string{}, e.mark("unbridged/")
	for p := reader.Take(); string(p.Payload) != end; p = reader.Take() {
		if p.Retain {
			values[p.Topic] = string(p.Payload)
		}
	}
	return values
}
