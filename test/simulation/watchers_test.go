package simulation

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/test/tier"
)

func TestOrderedConsumersOutliveFaults(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCampaign(t)
	for _, seed := range []uint64{253, 281} {
		c.run(seed)
	}
	if c.seen["follower served a watcher"] == 0 {
		t.Error("no follower served a watcher")
	}
}

// watchedWorld has three voters, and watchers that replace a consumer only if they have to.
func watchedWorld(t *testing.T) (*world, *watchers) { return watchedWorldWith(t, 500*millisecond) }

// officialBeat is the interval of heartbeats that nats.go asks for.
const officialBeat = 5 * second

func watchedWorldWith(t *testing.T, beat int64) (*world, *watchers) {
	w := calmWorld(t, 1, func(p *plan) { p.publishers, p.watchers, p.checkpointBytes = 0, true, 16<<20 })
	w.makeRoom(1) // for a test's own stream
	ws := w.clients.watchers
	ws.restless, ws.beat = false, beat
	if !w.runUntil(30*second, func() bool { return !slices.ContainsFunc(ws.all, func(one *watcher) bool { return one.seen == 0 }) }) {
		t.Fatal("the watchers get nothing")
	}
	return w, ws
}

// at returns the watchers that stay at a host.
func (ws *watchers) at(h *host) (found []*watcher) {
	for _, one := range ws.all {
		if one.client.home == h {
			found = append(found, one)
		}
	}
	return found
}

// wantCurrent waits until the watchers at a host have all that is acknowledged now.
func (ws *watchers) wantCurrent(t *testing.T, h *host, within int64) {
	t.Helper()
	w, acked, until := ws.world, ws.acked, ws.world.now+within
	for _, one := range ws.at(h) {
		if !w.runUntil(until, func() bool { return !one.lacks(acked) }) {
			t.Errorf("%s at %s is at message %d of %d", one.name, h.name, one.seen, acked)
		}
	}
}

func TestAReaderKeepsItsConsumerThroughAChangeOfLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w, ws := watchedWorld(t)
	leader := w.leader().host
	created := map[*watcher]int{}
	for _, h := range w.besides(leader) {
		for _, one := range ws.at(h) {
			created[one] = one.created
		}
	}
	before := ws.acked
	w.killProcess(leader)
	w.runUntil(w.now+5*second, nil)
	if ws.acked == before {
		t.Fatal("nothing was published")
	}
	for _, h := range w.besides(leader) {
		ws.wantCurrent(t, h, 100*millisecond)
	}
	for one, count := range created {
		if one.created != count {
			t.Errorf("the client of %s had to replace its consumer", one.name)
		}
	}
}

// Neither a member that is cut off nor one whose disk stalls may go on with heartbeats.
func TestAReaderAtAStaleMemberLearnsOfIt(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const lasts = 10 * second
	cutOff := func(w *world, h *host) { w.blockFor(h, w.waysOf(h), lasts, func() {}) }
	for _, fault := range []struct {
		name    string
		leader  bool
		reaches bool // the member can pass requests on
		within  int64
		make    func(*world, *host)
	}{
		{"follower cut off", false, false, 5 * second, cutOff},
		{"leader cut off", true, false, 5 * second, cutOff},
		{"stalled disk", false, true, 7 * second, func(w *world, h *host) {
			h.slowness = 4000 // up to 8 s for a write, and the first ones may be quick
			w.after(lasts, func() { h.slowness = 1 })
		}},
	} {
		t.Run(fault.name, func(t *testing.T) {
			defer reportViolation(t)
			w, ws := watchedWorld(t)
			h := w.follower()
			if fault.leader {
				h = w.leader().host
			}
			created := map[*watcher]int{}
			for _, one := range ws.at(h) {
				created[one] = one.created
			}
			fault.make(w, h)
			w.runUntil(w.now+fault.within, nil)
			for one, count := range created {
				if one.created == count {
					t.Errorf("the client of %s still trusts it", one.name)
				}
			}
			if fault.reaches { // the leader serves them
				ws.wantCurrent(t, h, 2*second)
			}
			w.runUntil(w.now+lasts, nil)
			ws.wantCurrent(t, h, second)
		})
	}
}

// The follower applies each entry late, but not so late that it passes the requests on.
func TestAReaderAtASlowFollowerBeginsWithAllThatWasAcknowledged(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w, ws := watchedWorld(t)
	h := w.follower()
	h.slowness = 100
	for range 10 {
		before := ws.acked
		w.runUntil(w.now+second, func() bool { return ws.acked > before })
		for _, one := range ws.at(h) {
			one.create() // it checks the response
		}
		w.runUntil(w.now+500*millisecond, nil)
		ws.wantCurrent(t, h, 5*second)
	}
}

func TestAReaderEndsAtOnceWithItsMembersSession(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w, ws := watchedWorld(t)
	h := w.follower()
	p := h.process
	h.suspect = h.identity()
	p.put(mailCall, func() { p.member.SetAside(errors.New("a test found corruption")) })
	for _, one := range ws.at(h) {
		one.dismissals = 0
	}
	w.runUntil(w.now+ws.beat/2, nil)
	for _, one := range ws.at(h) {
		if one.dismissals == 0 {
			t.Errorf("the client of %s was not told", one.name)
		}
	}
	w.runUntil(w.now+5*second, nil)
	ws.wantCurrent(t, h, 100*millisecond)
}

func TestAReaderAtAFollowerDoesNotWaitForATick(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w, ws := watchedWorld(t)
	for range 20 {
		before := ws.acked
		w.runUntil(w.now+second, func() bool { return ws.acked > before })
		for _, h := range w.besides(w.leader().host) {
			ws.wantCurrent(t, h, tick/2)
		}
	}
}

// awaitLatecomers adds latecomers at every host, after the rare key has got a value. No message follows yet.
func (ws *watchers) awaitLatecomers(t *testing.T) (all []*watcher) {
	w := ws.world
	w.runUntil(w.now+30*second, func() bool { return ws.acked > rareStep })
	ws.paused = true
	for _, home := range append([]*host{nil}, w.hosts...) {
		all = append(all, ws.addLatecomers(home)...)
	}
	if !w.runUntil(w.now+5*second, func() bool { return !slices.ContainsFunc(all, func(one *watcher) bool { return !one.began }) }) {
		t.Fatal("the latecomers get no consumers")
	}
	return all
}

func TestAWatcherWithALateStartSurvivesARollingRestart(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w, ws := watchedWorldWith(t, officialBeat)
	latecomers := ws.awaitLatecomers(t)
	created := map[*watcher]int{}
	for _, one := range latecomers {
		created[one] = one.created
	}
	for range 4 { // each new leader goes before its first regular heartbeat
		w.leader().host.stop()
		w.runUntil(w.now+4*second, nil)
	}
	ws.paused = false
	w.runUntil(w.now+30*second, func() bool { return ws.acked > 2*rareStep+commonStep })
	for _, one := range latecomers {
		if one.seen != 2*rareStep || one.refusals > 0 || (one.library == goPush && one.created > created[one]) {
			t.Errorf("%s is at message %d, with %d consumers and %d refusals", one.name, one.seen, one.created, one.refusals)
		}
	}
}

func TestWatchersGoOnSoonAfterAQuickRestart(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w, ws := watchedWorldWith(t, officialBeat)
	for _, apart := range []int64{0, 100 * millisecond, 400 * millisecond} {
		w.runUntil(w.now+second, nil) // the readers are announced
		stopped := w.now
		for _, h := range w.hosts {
			h.stop()
			w.runUntil(w.now+apart, nil)
		}
		w.runUntil(w.now+2*second, nil)
		before := ws.acked
		w.runUntil(stopped+5*second, func() bool { return ws.acked > before+commonStep })
		acked := ws.acked
		for _, one := range ws.all {
			if one.library == goPush && !w.runUntil(stopped+5*second, func() bool { return acked > before && !one.lacks(acked) }) {
				t.Errorf("with stops %d ms apart, %s is at message %d of %d", apart/millisecond, one.name, one.seen, acked)
			}
			if w.leader().member.Machine().Consumer(watchedName, one.name) != nil {
				t.Errorf("%s has moved into the log", one.name)
			}
		}
	}
}

func TestAMemberThatIsCutOffDisconnectsItsWatchers(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w, ws := watchedWorldWith(t, officialBeat)
	ws.awaitLatecomers(t)
	ws.paused = false
	for _, pick := range []func() *host{w.follower, func() *host { return w.leader().host }} {
		h := pick()
		moves := map[*watcher]int{}
		for _, one := range ws.all {
			moves[one] = one.moves
		}
		w.blockFor(h, w.waysOf(h), 10*second, func() {})
		w.runUntil(w.now+9*second, nil)
		for _, one := range ws.all {
			want := 0
			if one.library == goPush && one.client.home == h {
				want = 1
			}
			if got := one.moves - moves[one]; one.client.home != nil && got != want {
				t.Errorf("%s at %s was disconnected %d times, while %s was cut off", one.name, one.client.home.name, got, h.name)
			}
		}
		w.runUntil(w.now+25*second, nil)
		ws.wantCurrent(t, h, second)
	}
}

func TestAMemberWithoutALeaderDisconnectsWatchersOnce(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w, ws := watchedWorldWith(t, officialBeat)
	h := w.follower()
	one := ws.add(h, goPush, 1, server.DeliverAll)
	w.await(t, 5*second, "the watcher begins", func() bool { return one.began })
	ws.paused = true
	for _, other := range w.besides(h) {
		other.crash()
		other.restart(300 * second)
	}
	w.runUntil(w.now+70*second, nil)
	if one.moves != 1 {
		t.Errorf("the watcher was disconnected %d times in one outage", one.moves)
	}
}

// elect makes another member the leader, and waits until the earlier one is back.
func (w *world) elect(t *testing.T) {
	t.Helper()
	old := w.leader()
	old.host.stop()
	w.await(t, 10*second, "another member leads", func() bool { return w.leader() != nil && w.leader() != old })
	w.await(t, 10*second, "the member is back", func() bool { return old.host.process != nil && old.host.process != old })
	w.runUntil(w.now+2*second, nil) // its links come up
}

func TestAnApplicationMayAskForTheFirstSequence(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w, ws := watchedWorldWith(t, officialBeat)
	w.runUntil(w.now+30*second, func() bool { return ws.acked > rareStep })
	ws.paused = true
	h := w.follower()
	begin := func() *watcher {
		one := ws.add(h, goPush, rareStep, server.DeliverNew)
		w.await(t, 10*second, "a watcher begins", func() bool { return one.began })
		return one
	}
	wantOld := func(one *watcher, when string) {
		w.await(t, 5*second, "the old message comes "+when, func() bool { return one.seen == rareStep })
		one.stopped = true
	}
	stopped, closed := begin(), begin()
	w.elect(t)
	stopped.stop(stopped.rewind)
	wantOld(stopped, "after a stop that follows an election")

	closed.unsubscribe()
	closed.rewind()
	wantOld(closed, "while the consumer of an earlier watcher has no listener")

	abandoned := begin()
	abandoned.unsubscribe()
	w.await(t, 7*second, "an abandoned consumer ends after its inactive_threshold", func() bool {
		return w.leader().member.Machine().Consumer(watchedName, abandoned.name) == nil
	})
}

// subscribe asks for an ordered push consumer as nats.go does, from a sequence. The client listens until it forgets the inbox.
func (ws *watchers) subscribe(t *testing.T, c *client, stream string, seq uint64) (inbox uint64, response *server.JSApiConsumerCreateResponse) {
	t.Helper()
	one := &watcher{client: c, inbox: &request{answer: func(*outgoing) bool { return false }}}
	c.expect(one.inbox)
	ws.steps[one.subject()] = 1
	config := server.ConsumerConfig{
		Name: fmt.Sprint("s", c.number, "-", one.inbox.number), AckPolicy: server.AckNone, MemoryStorage: true, Replicas: 1,
		DeliverPolicy: server.DeliverByStartSequence, OptStartSeq: seq, DeliverSubject: one.subject(), FlowControl: true, Heartbeat: 5 * time.Second,
	}
	body := &server.CreateConsumerRequest{Stream: stream, Config: config}
	return one.inbox.number, awaitCall[server.JSApiConsumerCreateResponse](t, c, "CONSUMER.CREATE."+stream+"."+config.Name, body)
}

func awaitCall[T any](t *testing.T, c *client, subject string, body any) (response *T) {
	t.Helper()
	c.world.await(t, 5*second, "the client is connected", func() bool { return c.host != nil })
	call(c, subject, body, func(got *T, _ bool) { response = got })
	c.world.await(t, 5*second, "a response to "+subject, func() bool { return response != nil })
	return response
}

func TestOnlyTheWatchersOfADeletedStreamAreRefused(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w, ws := watchedWorldWith(t, officialBeat)
	const name = "AGAIN"
	create := func() {
		config := &server.StreamConfig{Name: name, Storage: server.FileStorage}
		if response := awaitCall[server.JSApiStreamCreateResponse](t, ws.client, "STREAM.CREATE."+name, config); response.Error != nil {
			t.Fatal(response.Error)
		}
	}
	create()
	open, closed := w.newClient(nil), w.newClient(nil)
	orphan, _ := ws.subscribe(t, open, name, 1)
	inbox, _ := ws.subscribe(t, closed, name, 1)
	w.runUntil(w.now+second, nil) // the readers are announced
	delete(closed.pending, inbox)
	awaitCall[server.JSApiStreamDeleteResponse](t, ws.client, "STREAM.DELETE."+name, nil)
	create()
	if _, response := ws.subscribe(t, closed, name, 1); response.Error != nil {
		t.Errorf("a client that had left before the deletion got %v", response.Error)
	}
	delete(open.pending, orphan)
	if _, response := ws.subscribe(t, open, name, 1); !server.IsNatsErr(response.Error, server.JSStreamNotFoundErr) {
		t.Errorf("the replacement of a watcher of the deleted stream got the error %v", response.Error)
	}
	w.runUntil(w.now+2*second, nil)
	w.elect(t)
	if _, response := ws.subscribe(t, open, name, 1); response.Error != nil {
		t.Errorf("after an election, the same client got %v", response.Error)
	}
}
