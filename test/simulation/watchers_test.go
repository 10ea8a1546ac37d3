package simulation

import (
	"errors"
	"slices"
	"testing"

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
func watchedWorld(t *testing.T) (*world, *watchers) {
	w := calmWorld(t, 1, func(p *plan) { p.publishers, p.watchers, p.checkpointBytes = 0, true, 16<<20 })
	w.clients.watchers.restless = false
	ws := w.clients.watchers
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
		if !w.runUntil(until, func() bool { return one.seen+one.step > acked }) {
			t.Errorf("%s at %s is at message %d of %d", one.name(), h.name, one.seen, acked)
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
			t.Errorf("the client of %s had to replace its consumer", one.name())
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
					t.Errorf("the client of %s still trusts it", one.name())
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
	w.runUntil(w.now+watchBeat/2, nil)
	for _, one := range ws.at(h) {
		if one.dismissals == 0 {
			t.Errorf("the client of %s was not told", one.name())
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
