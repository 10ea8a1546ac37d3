package simulation

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/test/tier"
)

// sendersWorld has three voters, a stream, and a sender at each host.
func sendersWorld(t *testing.T, seed uint64) *world {
	w := calmWorld(t, seed, func(p *plan) { p.publishers, p.senders, p.latency, p.checkpointBytes = 0, true, 10*millisecond, 16<<20 })
	w.runUntil(8*second, nil) // what was sent before the first leader has timed out
	for _, s := range w.clients.topics[0].senders {
		s.acknowledged, s.failed, s.unanswered = 0, 0, 0
	}
	return w
}

// A blank store knows no stream. The messages that arrive then must not overtake those that wait.
func TestOrderHoldsWhileTheOriginSwitchesStores(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w := sendersWorld(t, 1)
	h := w.follower()
	s := w.clients.topics[0].senders[h.number]
	s.padding = 4 << 10
	for i := range 1500 {
		if i == 1000 {
			p := h.process
			w.runUntil(w.now+3*millisecond, nil)
			h.suspect = h.identity()
			p.put(mailCall, func() { p.member.SetAside(errors.New("a test found corruption")) })
		}
		s.send()
	}
	s.padding = 0
	if w.runUntil(w.now+6*second, nil); s.acknowledged < 1000 || s.unanswered > 0 {
		t.Errorf("%d acknowledged, %d failed, %d without a response", s.acknowledged, s.failed, s.unanswered)
	}
}

// The leader refuses a message and commits the next. It dies before the origin has heard of either.
func TestARefusedMessageIsNotStoredBehindALaterOne(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w := sendersWorld(t, 1)
	origin, leader := w.follower(), w.leader().host
	s := w.clients.topics[0].senders[origin.number]
	fill := func(full bool) {
		for _, h := range w.hosts {
			h.full = full && h != leader // a leader with a full disk would resign
		}
		w.runUntil(w.now+450*millisecond, nil) // the members measure and report their free space
	}
	fill(true)
	w.blockFor(leader, [][2]int{{leader.number, origin.number}}, second, func() {})
	refused := s.send()
	w.runUntil(w.now+5*millisecond, nil)
	fill(false)
	next := s.send()
	if !w.runUntil(w.now+100*millisecond, func() bool { return next.stored }) || refused.stored || refused.refused {
		t.Fatalf("before the leader dies, the first message is %+v and the second %+v", refused, next)
	}
	leader.crash()
	if w.runUntil(w.now+4*second, nil); !refused.refused {
		t.Errorf("the first message is %+v", refused)
	}
}

// worker fetches single messages of the consumer W and confirms each acknowledgement.
type worker struct {
	*consumer
	confirmed int
}

func (k *worker) fetch() {
	w := k.topic.world
	r := &request{subject: "$JS.API.CONSUMER.MSG.NEXT." + k.key(), payload: []byte(`{"batch":1,"expires":400000000}`)}
	r.answer = func(m *outgoing) bool {
		if m != nil && m.status() == "" {
			w.checks.received(m)
			k.confirm(m.reply)
			k.confirmed++
		}
		w.after(5*millisecond, k.fetch)
		return true
	}
	k.client.ask(r, 500*millisecond)
}

// A frozen leader learns of the commit of a delivery when it goes on. By then another leader has delivered
// the message again, and the frozen one's own clients have sent new pull requests.
func TestADeposedLeaderDeliversNothingThatWasAcknowledged(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w := sendersWorld(t, 1)
	config := server.ConsumerConfig{Durable: "W", AckPolicy: server.AckExplicit, AckWait: time.Second}
	var workers []*worker
	for _, h := range slices.Repeat(w.hosts, 2) {
		workers = append(workers, &worker{consumer: &consumer{topic: w.clients.topics[0], client: w.newClient(h), name: "W"}})
	}
	w.runUntil(w.now+second, nil)
	call(workers[0].client, "CONSUMER.DURABLE.CREATE.T0.W", &server.CreateConsumerRequest{Stream: "T0", Config: config},
		func(*server.JSApiConsumerCreateResponse, bool) {
			for _, k := range workers {
				k.fetch()
			}
		})
	for range 12 {
		w.runUntil(w.now+3*second, nil)
		leader := w.leader().host
		for _, s := range w.clients.topics[0].senders {
			s.send()
		}
		w.runUntil(w.now+w.between(millisecond, 15*millisecond), nil)
		w.checks.disturbed()
		leader.pausedUntil = w.now + 2500*millisecond
		w.runUntil(w.now+20*millisecond, nil)                             // the followers confirm what they have got
		w.blockFor(leader, w.waysOf(leader), 2600*millisecond, func() {}) // it reads of its successor last
		w.runUntil(leader.pausedUntil, nil)
	}
	for _, k := range workers {
		if k.confirmed == 0 {
			t.Errorf("the worker at %s got nothing", k.client.home.name)
		}
	}
}

// While the wiped member is not a voter yet, nobody can replace the frozen leader.
func TestEveryPublishGetsAResponseWhileOneIsWipedAndTheLeaderFrozen(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w := sendersWorld(t, 1)
	for _, rejoins := range []int64{0, 100 * millisecond, 300 * millisecond, second} {
		wiped, leader := w.follower(), w.leader().host
		wiped.crash()
		wiped.wipe()
		wiped.restart(millisecond)
		w.runUntil(w.now+rejoins, nil)
		w.checks.disturbed()
		leader.pausedUntil = w.now + w.between(1500*millisecond, 2800*millisecond)
		w.runUntil(w.now+8*second, nil)
	}
	w.clients.quiet = true
	w.runUntil(w.now+second, nil)
	for _, s := range w.clients.topics[0].senders {
		if text := s.missing(); text != "" || s.acknowledged == 0 {
			t.Errorf("%d acknowledged; %s", s.acknowledged, text)
		}
	}
}
