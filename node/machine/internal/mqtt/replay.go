package mqtt

import (
	"cmp"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
)

// This file is feature.RetainedReplays. The retained messages of a new subscription become deliveries only as they enter the
// window. So they push nothing out of any queue, however many sessions ask for them.

// These numbers belong to the meaning of the log.
const (
	replayMemory = 176 // an estimate in bytes, without texts and sequences
	// searchSteps is the budget of NextRetained for the commands of one entry. The paused sessions get as much again.
	searchSteps = 1 << 16
	// modestWindow is the window of a replay while deliveries take a sixteenth of the queues' memory.
	modestWindow = 64
)

// replay stands for the retained messages with QoS 1 or 2 that a subscription has yet to get.
type replay struct {
	mqttlog.RetainedCursor
	order   uint64               // its place among the messages of the queue; no entry of a list has it
	options mqttlog.Subscription // as they were when it began
	origin  *origin
	sub     *Subscription
}

func (p *replay) memory() int64 {
	return int64(replayMemory + len(p.Pattern) + len(p.Rights) + 8*len(p.Found))
}

func newReplay(options mqttlog.Subscription, rights mqttlog.Rights) *replay {
	cursor := mqttlog.RetainedCursor{Pattern: options.Pattern, Rights: rights, MinQoS: 1, MaxQoS: 2}
	return &replay{RetainedCursor: cursor, options: options, origin: newOrigin(options.ID, nil)}
}

// beginReplay replaces the earlier replay of a subscription, so a client that repeats it at each connect collects nothing.
func (r *Registry) beginReplay(sub *Subscription) {
	sub.endReplay()
	if sub.QoS == 0 || r.RetainedCount() == 0 {
		return
	}
	p := newReplay(sub.Subscription, sub.Rights)
	p.Stream, p.End = uint64(r.RetainedStream), r.LastRetained()+1
	// Most filters have no retained message. They must not make the host hold back live messages.
	r.NextRetained(&p.RetainedCursor, &r.all.searchBudget)
	if p.Left() == 0 {
		return
	}
	p.order = r.nextOrder
	r.nextOrder++
	r.all.touch(r)
	sub.addReplay(p)
	r.fill(sub.session)
	r.enforceTotals()
}

func (sub *Subscription) addReplay(p *replay) {
	s := sub.session
	sub.replay = p
	p.sub = sub
	s.replays = append(s.replays, p)
	s.chargeReplay(p)
}

// announceReplays follows the event Connected, and comes before the window is filled, which may end a replay.
func (r *Registry) announceReplays(s *Session) {
	for _, p := range s.replays {
		r.emit(Event{Kind: mqttlog.ReplayResumed, From: s.Holder, Pattern: p.Pattern, Place: Place{Seq: p.End}})
	}
}

// endReplay does nothing if the subscription has none.
func (sub *Subscription) endReplay() {
	s, p := sub.session, sub.replay
	if p == nil {
		return
	}
	sub.replay = nil
	s.dischargeReplay(p)
	switch at := slices.Index(s.replays, p); {
	case len(s.replays) == 1:
		s.replays = nil
	case at == 0: // a client may have thousands, and moving the rest each time would be quadratic
		s.replays[0] = nil
		s.replays = s.replays[1:]
	default:
		s.replays = slices.Delete(s.replays, at, at+1)
	}
	s.registry.announceReady(s) // the host's own messages may have waited for it
}

// chargeReplay counts a replay with the subscriptions, because no loss of a message could free it.
func (s *Session) chargeReplay(p *replay) {
	s.replayLeft += p.Left()
	s.registry.chargeSubscriptions(p.memory())
}

func (s *Session) dischargeReplay(p *replay) {
	s.replayLeft -= p.Left()
	s.registry.chargeSubscriptions(-p.memory())
	s.touch()
}

// fillFromReplays is fill for the replays, and for the messages before them.
func (r *Registry) fillFromReplays(s *Session) {
	for s.Connected && len(s.replays) > 0 {
		p := s.replays[0]
		for s.hasSpace() && s.hasWaiting() && s.isNextBefore(p) {
			r.moveToWindow(s)
		}
		s.dischargeReplay(p)
		r.advanceReplay(s, p)
		s.chargeReplay(p)
		if p.Left() > 0 {
			return
		}
		p.sub.endReplay()
	}
}

// isNextBefore reports whether pop has a message that is older than a replay. It follows hasWaiting.
func (q *queue) isNextBefore(p *replay) bool {
	if q.isSpanNext() {
		return q.spans[0].next < p.order
	}
	return q.waiting[0].order <= p.order
}

// advanceReplay also searches while the window is full, so a replay ends as soon as it has nothing left.
func (r *Registry) advanceReplay(s *Session, p *replay) {
	for {
		one, found := r.NextRetained(&p.RetainedCursor, &r.all.searchBudget)
		if !found && p.Left() > 0 {
			r.all.pause(s)
		}
		if !found || !s.takesRetained() {
			return
		}
		p.Pop()
		d := Delivery{origin: p.origin, QoS: min(one.QoS, p.options.QoS), Retain: true}
		s.refer(&d, r.hold(Place{r.RetainedStream, one.Seq}))
		r.addToWindow(s, d)
	}
}

// takesRetained reports whether the window takes another message of a replay.
func (s *Session) takesRetained() bool {
	if !s.hasSpace() {
		return false
	}
	// No ack would wake an empty window, and a busy shared subscription would take each free place.
	if len(s.window) == 0 || (len(s.groups) > 0 && s.takesShared()) {
		return true
	}
	// The live messages cannot wait outside the queue, so the replay takes at most half of the space that they leave.
	limits := &s.registry.Limits
	if s.Messages()+uint64(len(s.window)) >= limits.SessionMessages {
		return false
	}
	// A client that crashes leaves its window behind, and may come back with another ID.
	switch used := s.registry.deliveryMemory(); {
	case used >= limits.Memory/4:
		return len(s.window) < leastWindow
	case used >= limits.Memory/16:
		return len(s.window) < modestWindow
	}
	return true
}

func (all *Accounts) findPaused(s *Session) (at int, found bool) {
	return slices.BinarySearchFunc(all.paused, s.serial, func(other *Session, serial uint64) int { return cmp.Compare(other.serial, serial) })
}

// pause leaves the search of a session to a later entry.
func (all *Accounts) pause(s *Session) {
	if at, found := all.findPaused(s); !found {
		all.paused = slices.Insert(all.paused, at, s)
		s.touch()
	}
}

func (all *Accounts) unpause(s *Session) {
	if at, found := all.findPaused(s); found {
		all.paused = slices.Delete(all.paused, at, at+1)
		s.touch()
	}
}

// continueReplays begins with another session in each entry, because one may use up the whole budget.
func (all *Accounts) continueReplays() {
	all.searchBudget = searchSteps
	for len(all.paused) > 0 && all.searchBudget > 0 {
		s := all.paused[all.index%uint64(len(all.paused))]
		all.unpause(s)
		s.registry.fill(s)
	}
	all.searchBudget = searchSteps
}
