package differential

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/slowline"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// fleetSession is a session with a client at the hub and at each site. The script's streams have the
// names of docs/operate/leafnodes.md, so each fleet plays one script.
type fleetSession struct {
	*session
	fleet             *fleet
	hub, north, south jetstream.JetStream
}

func (s *session) join(f *fleet) *fleetSession {
	at := func(p *station) jetstream.JetStream {
		nc, err := nats.Connect(p.addresses[len(p.addresses)-1], nats.IgnoreDiscoveredServers())
		s.must(err)
		return s.context(nc, "")
	}
	return &fleetSession{s, f, s.context(s.nc, ""), at(f.north), at(f.south)}
}

func (s *fleetSession) leave() {
	s.north.Conn().Close()
	s.south.Conn().Close()
}

// withoutRedials checks that no site loses its link during a script. The dials before it do not count,
// because a server gives up on a hub that needs a second for its first response.
func (s *fleetSession) withoutRedials(script func()) {
	expected := map[*slowline.Line]int{}
	for _, line := range slices.Concat(s.fleet.north.uplinks, s.fleet.south.uplinks) {
		expected[line] = max(1, line.Dials())
	}
	script()
	for line, dials := range expected {
		if line.Dials() != dials {
			s.fail("a server has dialled the hub %d times instead of %d", line.Dials(), dials)
		}
	}
}

func (s *session) must(err error) {
	if err != nil {
		s.fail("%v", err)
	}
}

// context returns the JetStream API of a domain, or of the connection's own server.
func (s *session) context(nc *nats.Conn, domain string) jetstream.JetStream {
	js, err := jetstream.New(nc)
	if domain != "" {
		js, err = jetstream.NewWithDomain(nc, domain)
	}
	s.must(err)
	return js
}

// add creates a stream from its JSON.
func (s *fleetSession) add(js jetstream.JetStream, config string) {
	name := (&answer{body: config}).text("name")
	response, err := js.Conn().Request("$JS.API.STREAM.CREATE."+name, []byte(config), answerLimit)
	if s.must(err); strings.Contains(string(response.Data), `"error"`) {
		s.fail("create %s: %s", name, response.Data)
	}
}

// store publishes messages that are numbered from first to last.
func (s *fleetSession) store(js jetstream.JetStream, subject string, first, last int) {
	for i := first; i <= last; i++ {
		_, err := js.Publish(timeout(answerLimit), subject, fmt.Append(nil, subject, i), jetstream.WithRetryAttempts(10))
		s.must(err)
	}
}

// read waits until a stream has count messages, consumes them with confirmed acks, and notes them. It
// sorts the subjects, but keeps the order within each.
func (s *fleetSession) read(what string, js jetstream.JetStream, stream, consumer string, count int) {
	var stored uint64
	if !wait.Reached(untilLimit, func() bool {
		found, err := js.Stream(timeout(time.Second), stream)
		if err == nil {
			stored = found.CachedInfo().State.Msgs
		}
		return stored >= uint64(count)
	}) {
		s.fail("%s: %d of %d messages", what, stored, count)
	}
	c, err := js.CreateConsumer(timeout(answerLimit), stream, jetstream.ConsumerConfig{Durable: consumer})
	s.must(err)
	batch, err := c.Fetch(count, jetstream.FetchMaxWait(answerLimit))
	s.must(err)
	var got []jetstream.Msg
	for m := range batch.Messages() {
		s.must(m.DoubleAck(timeout(answerLimit)))
		got = append(got, m)
	}
	slices.SortStableFunc(got, func(a, b jetstream.Msg) int { return strings.Compare(a.Subject(), b.Subject()) })
	var payloads []string
	for _, m := range got {
		payloads = append(payloads, string(m.Data()))
	}
	if len(got) != count {
		s.fail("%s: got %d of %d messages: %v", what, len(got), count, batch.Error())
	}
	tokens := strings.Split(got[0].Reply(), ".")
	s.note(what, fmt.Sprint(stored, payloads, tokens[:len(tokens)-5], s.unacknowledged(js, stream, consumer)))
}

func (s *fleetSession) unacknowledged(js jetstream.JetStream, stream, consumer string) int {
	c, err := js.Consumer(timeout(answerLimit), stream, consumer)
	s.must(err)
	return c.CachedInfo().NumAckPending
}

// storeAndForward creates the streams of the page, and sends messages both ways.
func (s *fleetSession) storeAndForward(streams []string) {
	s.add(s.north, streams[0])
	s.add(s.south, strings.ReplaceAll(streams[0], "north", "south"))
	s.add(s.hub, streams[1])
	s.add(s.hub, streams[2])
	s.add(s.north, streams[3])
	s.add(s.south, strings.ReplaceAll(streams[3], "north", "south"))
	s.store(s.north, "readings.north", 1, 20)
	s.store(s.hub, "readings.north", 21, 40)
	s.store(s.south, "readings.south", 1, 20)
	s.store(s.hub, "commands.all", 1, 20)
	s.read("readings at the hub", s.hub, "ALL", "c", 60)
	s.read("north from the hub", s.context(s.nc, "north"), "READINGS", "c", 40)
	s.read("south from the hub", s.context(s.nc, "south"), "READINGS", "c", 20)
}

// ownAcks gives the hub and the mirrors a consumer of the same name. Each ack is for one of them.
func (s *fleetSession) ownAcks() {
	c, err := s.hub.CreateConsumer(timeout(answerLimit), "COMMANDS", jetstream.ConsumerConfig{Durable: "c"})
	s.must(err)
	batch, err := c.Fetch(20, jetstream.FetchMaxWait(answerLimit))
	s.must(err)
	for range batch.Messages() {
	}
	s.read("commands at north", s.north, "COMMANDS", "c", 20)
	s.read("commands at south", s.south, "COMMANDS", "c", 20)
	s.note("unacknowledged at the hub", s.unacknowledged(s.hub, "COMMANDS", "c"))
}

// reach notes what the clients of the unrestricted and of the restricted site may ask.
func (s *fleetSession) reach() {
	for _, c := range []struct {
		from    string
		js      jetstream.JetStream
		subject string
	}{
		{"south", s.south, "$JS.north.API.STREAM.INFO.READINGS"}, // its response is allowed
		{"south", s.south, "$JS.hub.API.STREAM.INFO.ALL"},
		{"north", s.north, "$JS.hub.API.CONSUMER.INFO.COMMANDS.c"},
		{"north", s.north, "$JS.hub.API.STREAM.DELETE.ALL"},
		{"north", s.north, "$JS.ACK.ALL.c.1.1.1.1.0"},
		{"the hub", s.hub, "$JS.ACK.READINGS.none.1.1.1.1.0"},
		{"the hub", s.hub, "$JS.SNAPSHOT.RESTORE.READINGS.none"},
	} {
		nc := c.js.Conn()
		responses, err := nc.SubscribeSync(nats.NewInbox())
		s.must(errors.Join(err, nc.PublishRequest(c.subject, responses.Subject, nil), nc.Flush()))
		limit := answerLimit
		if c.from != "south" { // these get no response
			s.awaitLaterRoundTrip()
			s.must(nc.Flush())
			limit = 0
		}
		response, err := responses.NextMsg(limit)
		if err == nil {
			s.note(c.from+" asks "+c.subject, (&answer{body: string(response.Data)}).text("type"))
		} else {
			s.note(c.from+" asks "+c.subject, err)
		}
	}
	for _, js := range []jetstream.JetStream{s.hub, s.north, s.south} {
		enabled, level := js.Conn().ConnectedServerJetStream()
		s.note("JetStream in INFO", fmt.Sprint(enabled, level))
	}
}

// awaitLaterRoundTrip returns when markers have gone from north to the hub, through the hub's API, and back to north.
func (s *fleetSession) awaitLaterRoundTrip() {
	atHub, err := s.hub.Conn().SubscribeSync(nats.NewInbox())
	s.must(err)
	s.must(await("a marker takes the uplink of north's client", func() error { // north must learn of the subscription
		s.must(s.north.Conn().Publish(atHub.Subject, nil))
		_, err := atHub.NextMsg(probeLimit)
		return err
	}))
	for _, subject := range []string{"$JS.API.CONSUMER.INFO.COMMANDS.c", "$JS.north.API.STREAM.INFO.READINGS"} {
		_, err := s.hub.Conn().Request(subject, nil, answerLimit)
		s.must(err)
	}
}

func TestAHubWithTwoSites(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	streams := exampleStreams(t)
	fleets := []*fleet{
		startFleet(t, "nats-server", startNATSStation, startNATSStation, 1),
		startFleet(t, "Holdfast sites", startNATSStation, startHoldfastStation, nodes),
		startFleet(t, "Holdfast", startHoldfastStation, startHoldfastStation, 1),
		startFleet(t, "Holdfast hub", startHoldfastStation, startNATSStation, 1),
	}
	sessions, done := make([]*session, len(fleets)), make(chan struct{})
	for i, f := range fleets {
		sessions[i] = newSession(t, f.side)
		go func() {
			defer func() { done <- struct{}{} }()
			sessions[i].play(func(plain *session) {
				s := plain.join(f)
				defer s.leave()
				s.withoutRedials(func() {
					s.storeAndForward(streams)
					s.ownAcks()
					s.reach()
				})
			})
		}()
	}
	for range fleets {
		<-done
	}
	for _, ours := range sessions[1:] {
		if ours.failure != nil {
			t.Errorf("%s: %v", ours.side.name, ours.failure)
			continue
		}
		for _, difference := range told(sessions[0], ours) {
			t.Error(difference)
		}
	}
}

// nats-server moves each stream and consumer by itself, so there is nothing to compare here.
func TestASiteStaysReachableThroughAnyUplink(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	streams := exampleStreams(t)
	f := startFleet(t, "Holdfast sites", startNATSStation, startHoldfastStation, nodes)
	played := newSession(t, f.side)
	played.play(func(plain *session) {
		s := plain.join(f)
		defer s.leave()
		s.storeAndForward(streams)
		leader := slices.IndexFunc(f.north.members, func(n *inprocess.Node) bool { return n.Status().Role == "leader" })
		kept := f.north.members[(leader+1)%nodes]
		f.north.uplinks[leader].Cut()
		f.north.uplinks[(leader+2)%nodes].Cut()
		s.store(s.hub, "commands.all", 21, 30)
		if !wait.Reached(untilLimit, func() bool { return kept.Status().Role == "leader" && kept.Status().Serving }) {
			s.fail("the member with an uplink does not lead")
		}
		s.store(s.north, "readings.north", 41, 50)
		s.store(s.hub, "readings.north", 51, 60)
		s.read("north from the hub", s.context(s.nc, "north"), "READINGS", "after", 60)
		s.read("commands at north", s.north, "COMMANDS", "after", 30)
	})
	if played.failure != nil {
		t.Fatal(played.failure)
	}
}

func TestTwoClustersWithDefaultNamesShareAHub(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	leafs := servers.Address(t)
	startNATSStation(t, fmt.Sprintf("leafnodes { listen: %q }", leafs))
	var sites []*station
	for _, domain := range []string{"a", "b"} {
		alone := "jetstream { domain: " + domain + " }\n"
		attached := alone + `leafnodes { reconnect: "50ms", remotes: [{url: "nats://` + leafs + `"}] }`
		sites = append(sites, startHoldfastStation(t, attached, alone, attached)) // one member has no uplink
	}
	for i, other := range []string{"b", "a"} {
		nc, err := nats.Connect(sites[i].addresses[0])
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		if err := await("a site reaches the other", func() error {
			without, err := nats.Connect(sites[i].addresses[1])
			if err != nil {
				return err
			}
			defer without.Close()
			if without.ConnectedClusterName() != nc.ConnectedClusterName() {
				return fmt.Errorf("the members are in the clusters %s and %s", nc.ConnectedClusterName(), without.ConnectedClusterName())
			}
			_, err = nc.Request("$JS."+other+".API.INFO", nil, time.Second)
			return err
		}); err != nil {
			t.Error(err)
		}
	}
}
