package simulation

import (
	"testing"
	"time"

	"holdfast/test/tier"

	"github.com/nats-io/nats-server/v2/server"
)

// subscribedWorker fetches single messages, and receives all of them on one subscription, as PullSubscribe
// of nats.go does. So it still listens for a request that has expired, and takes a late delivery for the
// response to its newest request.
type subscribedWorker struct {
	*consumer
	subscription request
	received     int
}

func (k *subscribedWorker) start() {
	w := k.topic.world
	k.subscription = request{subject: "$JS.API.CONSUMER.MSG.NEXT." + k.key(), answer: func(m *outgoing) bool {
		if m.status() == "" {
			k.received++
			w.checks.received(m)
			k.confirm(m.reply)
			k.fetch()
		}
		return false
	}}
	k.client.expect(&k.subscription)
	k.fetch()
}

func (k *subscribedWorker) fetch() {
	w, r := k.topic.world, &k.subscription
	sent := w.now
	r.sent = sent
	w.nats.send(k.client, r.subject, k.client.inbox(r), nil, []byte(`{"batch":1,"expires":500000000}`))
	w.after(510*millisecond, func() {
		if r.sent == sent {
			k.fetch()
		}
	})
}

// workersWorld is a sendersWorld with a subscribedWorker at each host.
func workersWorld(t *testing.T) (w *world, workers []*subscribedWorker) {
	w = sendersWorld(t, 1)
	for _, h := range w.hosts {
		workers = append(workers, &subscribedWorker{consumer: &consumer{topic: w.clients.topics[0], client: w.newClient(h), name: "W"}})
	}
	w.runUntil(w.now+second, nil)
	config := server.ConsumerConfig{Durable: "W", AckPolicy: server.AckExplicit, AckWait: time.Second}
	call(workers[0].client, "CONSUMER.DURABLE.CREATE.T0.W", &server.CreateConsumerRequest{Stream: "T0", Config: config},
		func(*server.JSApiConsumerCreateResponse, bool) {
			for _, k := range workers {
				k.start()
			}
		})
	w.runUntil(w.now+3*second, nil)
	return w, workers
}

func TestAFrozenLeaderSendsNoLateDeliveryToASharedInbox(t *testing.T) {
	tier.Long(t)
	defer reportViolation(t)
	w, workers := workersWorld(t)
	for range 12 {
		leader := w.leader().host
		for _, s := range w.clients.topics[0].senders {
			s.send()
		}
		w.runUntil(w.now+w.between(millisecond, 15*millisecond), nil)
		w.checks.disturbed()
		leader.pausedUntil = w.now + w.between(second, 3*second)
		w.runUntil(leader.pausedUntil+second, nil)
	}
	for _, k := range workers {
		if k.received == 0 {
			t.Errorf("the worker at %s got nothing", k.client.home.name)
		}
	}
}

// The worker's member loses its links right after a delivery, and gives up the ack. The message comes again.
func TestAnAckThatReachesNoLeaderIsNotConfirmed(t *testing.T) {
	tier.Long(t)
	defer reportViolation(t)
	w := sendersWorld(t, 1)
	alone := w.follower()
	k := &consumer{topic: w.clients.topics[0], client: w.clients.topics[0].senders[alone.number].client, name: "W"}
	config := server.ConsumerConfig{Durable: "W", AckPolicy: server.AckExplicit, AckWait: time.Second}
	call(k.client, "CONSUMER.DURABLE.CREATE.T0.W", &server.CreateConsumerRequest{Stream: "T0", Config: config},
		func(*server.JSApiConsumerCreateResponse, bool) {})
	fetch := func() (got *outgoing) {
		k.client.ask(&request{subject: "$JS.API.CONSUMER.MSG.NEXT.T0.W", answer: func(m *outgoing) bool { got = m; return true }}, second)
		if w.runUntil(w.now+second, func() bool { return got != nil }); got == nil || got.status() != "" {
			t.Fatalf("the worker got %+v", got)
		}
		return got
	}
	first := fetch()
	w.blockFor(alone, w.waysOf(alone), 6*second, func() {})
	w.runUntil(w.now+2*second, nil)
	k.confirm(first.reply)
	w.runUntil(w.now+10*second, nil)
	if again := fetch(); string(again.payload) != string(first.payload) {
		t.Errorf("got %q after %q, whose ack was lost", again.payload, first.payload)
	}
}
