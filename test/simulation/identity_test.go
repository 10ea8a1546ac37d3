package simulation

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/test/tier"
)

// hubSource sources the probes' stream from outside the cluster, by the rules of nats-server. It never
// gives up a silent consumer while the cluster is down, so it still listens after a founding.
type hubSource struct {
	*operated
	client   *client
	deliver  string // the subject of its consumer, or "" while it has none
	identity string
	heard    int64
	away     bool // it asks for no consumer

	streamSeq, consumerSeq uint64
	texts                  []string
	restarts               int // how often the origin did not know the identity
}

func headerValue(m *outgoing, key string) string {
	_, rest, _ := strings.Cut(string(m.header), key+": ")
	value, _, _ := strings.Cut(rest, "\r\n")
	return value
}

// watch asks for a consumer if the last one has failed, or is silent although the cluster serves.
func (h *hubSource) watch() {
	if h.now-h.acks[len(h.acks)-1].at > second {
		h.heard = h.now
	}
	if !h.away && (h.deliver == "" || h.now-h.heard > 5*second) {
		h.request()
	}
	h.after(second, h.watch)
}

func (h *hubSource) request() {
	var deliver string
	h.deliver, deliver = "", h.client.listen(func(m *outgoing) {
		if deliver == h.deliver {
			h.receive(m)
		}
	})
	body, _ := json.Marshal(server.CreateConsumerRequest{Stream: "PROBE", Config: server.ConsumerConfig{
		Name: "JS_SRC", DeliverSubject: deliver, Direct: true, Sourcing: true, FlowControl: true, Heartbeat: time.Second,
		DeliverPolicy: server.DeliverByStartSequence, OptStartSeq: h.streamSeq + 1, MaxDeliver: 1,
	}})
	r := &request{subject: "$JS.API.CONSUMER.CREATE.PROBE", payload: body, header: []byte("NATS/1.0\r\n" + server.JSStreamIdentity + ": " + h.identity + "\r\n\r\n")}
	r.answer = func(m *outgoing) bool {
		var response server.JSApiConsumerCreateResponse
		switch {
		case m == nil || json.Unmarshal(m.payload, &response) != nil:
		case response.Error == nil:
			if identity := headerValue(m, server.JSStreamIdentity); identity != h.identity {
				h.identity, h.streamSeq = identity, response.Delivered.Stream
			}
			h.deliver, h.consumerSeq, h.heard = deliver, 0, h.now
		case server.IsNatsErr(response.Error, server.JSConsumerStreamIdentityMismatchF):
			h.identity, h.streamSeq = "", 0
			h.restarts++
		}
		return true
	}
	h.client.ask(r, second/2)
}

func (h *hubSource) receive(m *outgoing) {
	h.heard = h.now
	if m.status() != "" {
		if m.reply != "" {
			h.client.tell(m.reply, nil)
		} else if headerValue(m, server.JSLastConsumerSeq) != fmt.Sprint(h.consumerSeq) {
			h.deliver = ""
		}
		return
	}
	tokens := strings.Split(m.reply, ".")
	streamSeq, _ := strconv.ParseUint(tokens[5], 10, 64)
	switch {
	case streamSeq <= h.streamSeq:
	case tokens[6] != fmt.Sprint(h.consumerSeq+1):
		h.deliver = ""
	default:
		h.streamSeq, h.consumerSeq, h.texts = streamSeq, h.consumerSeq+1, append(h.texts, string(m.payload))
	}
}

// check waits until the hub has every message that the site keeps now, in order.
func (h *hubSource) check() {
	p := h.leader()
	s := p.member.Machine().Stream("PROBE")
	var kept []string
	for seq := range s.LastSeq() {
		stored, _ := s.Message(seq + 1)
		m, err := h.checks.readMessage(p, stored.Location)
		if err != nil {
			h.fail("read message %d: %v", seq+1, err)
		}
		kept = append(kept, string(m.Payload))
	}
	h.runUntil(h.now+30*second, func() bool { return slices.Contains(h.texts, kept[len(kept)-1]) })
	rest := h.texts
	for i, text := range kept {
		at := slices.Index(rest, text)
		if at < 0 {
			h.fail("skipped: the hub lacks %s, message %d of the site, or has it out of order", text, i+1)
		}
		rest = rest[at+1:]
	}
}

// Sites lose the end of their log in every way, also twice before the hub asks again. The hub skips nothing.
// It repeats messages only after it was told that its position is unknown.
func TestAHubFollowsItsSiteThroughFoundings(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const site = "n1 n2 n3"
	wipe := func(h *host) { off(h); h.wipe() }
	restore := func(o *operated) {
		o.each(site, wipe)
		o.restore(o.hosts[o.random.IntN(3)])
		o.heal()
	}
	loseMajority := func(o *operated) {
		o.isolate(o.host("n3"))
		o.pass(3 * second)
		o.each("n1 n2", wipe)
		o.heal()
	}
	loseAll := func(o *operated) {
		o.each(site, wipe)
		o.heal()
	}
	for seed, test := range []struct {
		name      string
		disasters []func(*operated)
		away      bool // the hub asks only after the last disaster
		restarts  int
		repeats   bool
	}{
		{name: "restore and lost majority", disasters: []func(*operated){restore, loseMajority}},
		{name: "while the hub is away", disasters: []func(*operated){restore, loseMajority}, away: true},
		{name: "all stores lost", disasters: []func(*operated){loseMajority, loseAll}, restarts: 1},
		{name: "one backup twice", disasters: []func(*operated){restore, restore}, restarts: 1, repeats: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			defer reportViolation(t)
			o := newOperated(t, uint64(seed+1))
			hub := &hubSource{operated: o, client: o.newClient(nil)}
			hub.watch()
			hub.check()
			o.takeBackup(o.host("n1"))
			o.pass(2 * second)
			for i, disaster := range test.disasters {
				hub.away = test.away
				disaster(o)
				o.each("n4 n5", off)
				for tries := 0; tries < 10 && !o.runUntil(o.now+4*second, func() bool { return o.whole(names(site)) }); tries++ {
					o.found(o.host("n3"))
				}
				o.reach(site)
				o.pass(4 * second) // the stream grows beyond the hub's position
				if hub.away = test.away && i == 0; !hub.away {
					hub.check()
				}
			}
			distinct := len(slices.Compact(slices.Sorted(slices.Values(hub.texts))))
			if hub.restarts != test.restarts || (distinct < len(hub.texts)) != test.repeats {
				t.Errorf("the hub has started again %d times, and has %d messages, of which %d differ", hub.restarts, len(hub.texts), distinct)
			}
		})
	}
}
