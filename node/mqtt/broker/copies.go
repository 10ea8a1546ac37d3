package broker

import (
	"math"
	"slices"
	"sort"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/buffers"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
)

// The rule: a connected client gets a plain NATS publish, with its reply subject, whether or not a stream stores it.
//
// A session's queue only refers to the stored message. That lacks the reply subject, and the stream's limits may displace it
// before its turn. So the host keeps a copy until its connections have had the message:
//
//	the message has reached the window      the copy is sent, with the QoS and the packet ID of that delivery
//	it was displaced before that            the copy takes its place with QoS 0, and the machine takes back the loss
//	it was purged or deleted, or expired    the copy is dropped
//
// The queue stays the record. Without a copy, a session gets what the stream still has, and the rest counts as lost.

// One connection has at most maxCopyBytes of copies, and so have all shared subscriptions together. From half of
// maxAllCopyBytes on, each has only fairLiveBytes.
const (
	maxCopyBytes    = 8 << 20
	maxAllCopyBytes = buffers.QueueCopies
	// copyOverhead and claimBytes are about the RAM of a liveCopy without its message, and of a copyClaim.
	copyOverhead = 128
	claimBytes   = 64
)

// liveCopy is a stored message in RAM.
type liveCopy struct {
	*message
	at       place
	lifetime int64 // the nanoseconds after which the stream would have let it expire
	claims   int

	displacedIn uint64        // the index of the entry; 0 unless the stream's limits have removed the message
	loss        mqttlog.Cause // that the queues have counted then
}

// copyClaim says that a connection has yet to get a message.
type copyClaim struct {
	*liveCopy
	ids    []uint32       // of the matching subscriptions
	split  mqttlog.Copies // see receiver.copies
	shared *subscription  // nil for the session's own queue
}

// claimList is sorted by the log's time.
type claimList struct {
	claims []copyClaim
	bytes  int
}

// newest returns the log's time of the last message, or 0.
func (l *claimList) newest() int64 {
	if len(l.claims) == 0 {
		return 0
	}
	return l.claims[len(l.claims)-1].born
}

func (l *claimList) countUpTo(logTime int64) int {
	return sort.Search(len(l.claims), func(i int) bool { return l.claims[i].born > logTime })
}

func (l *claimList) has(kept *liveCopy) bool {
	count := l.countUpTo(kept.born)
	return count > 0 && l.claims[count-1].liveCopy == kept
}

func (l *claimList) hasUpTo(logTime int64) bool {
	return len(l.claims) > 0 && l.claims[0].born <= logTime
}

// liveCopies has the copies of a host, each for as long as a list claims it.
type liveCopies struct {
	byPlace  map[place]*liveCopy
	newestOn map[string]*liveCopy // by subject
	bytes    int
	// forSharers has the latest messages of shared subscriptions, because any of them may come to a member at this host.
	forSharers claimList
}

func (all *liveCopies) hasSpace(l *claimList) bool {
	if all.bytes < maxAllCopyBytes/2 {
		return l.bytes < maxCopyBytes
	}
	return all.bytes < maxAllCopyBytes && l.bytes < fairLiveBytes
}

// add does nothing if the list has no space.
func (all *liveCopies) add(l *claimList, claim copyClaim) {
	if !all.hasSpace(l) {
		return
	}
	if claim.claims == 0 {
		if all.byPlace == nil {
			all.byPlace = map[place]*liveCopy{}
			all.newestOn = map[string]*liveCopy{}
		}
		claim.message = claim.kept()
		all.byPlace[claim.at] = claim.liveCopy
		all.newestOn[claim.subject] = claim.liveCopy
		all.bytes += claim.size() + copyOverhead
	}
	claim.claims++
	all.bytes += claimBytes
	l.bytes += claim.size()
	l.claims = slices.Insert(l.claims, l.countUpTo(claim.born), claim)
}

func (all *liveCopies) dropFirst(l *claimList) {
	first := l.claims[0].liveCopy
	l.claims[0] = copyClaim{}
	l.claims = l.claims[1:]
	if len(l.claims) == 0 {
		l.claims = nil
	}
	l.bytes -= first.size()
	all.bytes -= claimBytes
	first.claims--
	if first.claims > 0 {
		return
	}
	delete(all.byPlace, first.at)
	all.bytes -= first.size() + copyOverhead
	if all.newestOn[first.subject] == first {
		delete(all.newestOn, first.subject)
	}
}

func (all *liveCopies) dropAll(l *claimList) {
	for len(l.claims) > 0 {
		all.dropFirst(l)
	}
}

// followCopies follows an event about the message of a user's stream.
func (h *host) followCopies(e *machine.MQTTEvent) {
	at := place{e.Place.Stream, e.Place.Seq}
	switch e.Kind {
	case mqttlog.Stored:
		h.keepCopy(at, e)
	case mqttlog.Displaced:
		if kept := h.copies.byPlace[at]; kept != nil {
			kept.displacedIn = h.Machine.Applied()
			kept.loss = e.Cause
		}
	case mqttlog.Assigned:
		h.assignCopy(at, e)
	case mqttlog.Purged:
		for _, kept := range h.copies.byPlace {
			isInRange := kept.displacedIn != 0 && kept.at.stream == at.stream && kept.at.seq < at.seq
			if isInRange && server.SubjectMatchesFilter(kept.subject, e.Pattern) {
				kept.displacedIn = 0
			}
		}
	}
}

func (h *host) keepCopy(at place, e *machine.MQTTEvent) {
	if len(h.byNumber) == 0 {
		return
	}
	m := h.store.readCommitted(e, e.StoredAt)
	if m == nil {
		return
	}
	kept := &liveCopy{message: m, at: at, lifetime: e.Lifetime}
	for _, r := range h.matcher.match(m.subject, arrival{queuedQoS: 2, isForQueues: true}) {
		c := r.conn
		// A client that has connected in this entry may have had the message already. A bridge reads only its backlog.
		if c.outbound.newestSent < m.born && c.line == nil {
			h.copies.add(&c.outbound.copies, copyClaim{liveCopy: kept, ids: r.IDs, split: r.copies})
			h.markDirty(c)
		}
	}
	if e.IsShared && len(h.matcher.shared) > 0 {
		latest := &h.copies.forSharers
		for len(latest.claims) > 0 && !h.copies.hasSpace(latest) {
			h.copies.dropFirst(latest)
		}
		h.copies.add(latest, copyClaim{liveCopy: kept})
	}
}

// assignCopy gives a displaced message to the member of a shared subscription that the machine has chosen.
func (h *host) assignCopy(at place, e *machine.MQTTEvent) {
	c, kept := h.byNumber[e.From.Number], h.copies.byPlace[at]
	if c == nil || c.id != e.From || kept == nil {
		return
	}
	i, exists := c.findSubscription(&mqttlog.Subscription{Pattern: e.Pattern, Group: e.Group})
	if !exists {
		return
	}
	var terms mqttlog.Terms
	terms.Add(&c.subscriptions[i].Subscription, 0, false)
	h.copies.add(&c.outbound.copies, copyClaim{liveCopy: kept, ids: terms.IDs, shared: c.subscriptions[i]})
	h.markDirty(c)
}

// standsIn reports whether a copy is sent although its stream no longer has the message.
func (h *host) standsIn(kept *liveCopy) bool {
	isExpired := h.Node.Now()-kept.born >= kept.lifetime
	return kept.displacedIn != 0 && !isExpired && h.Machine.StreamOf(kept.at.stream) != nil
}

// takeMessage is storeReader.read for the next delivery of a connection. The message's last delivery ends the claim to the copy.
func (h *host) takeMessage(c *conn, d *machine.MQTTDelivery) (m *message, readable bool) {
	at := place{d.Place().Stream, d.Place().Seq}
	kept := h.copies.byPlace[at]
	if kept == nil {
		return h.store.read(at)
	}
	// deliverCopy has dealt with all older claims.
	l := &c.outbound.copies
	isClaimed := len(l.claims) > 0 && l.claims[0].liveCopy == kept && l.claims[0].shared == nil && d.Group() == ""
	if isClaimed && !c.hasFurtherCopy(d.Number) {
		h.copies.dropFirst(l)
	}
	if !d.HasMessage() && !h.standsIn(kept) {
		return h.store.read(at)
	}
	return kept.message, true
}

// nextDeliveryTime returns the log's time of the next message that a connection gets from its session. It returns 0 if that
// is not known, and the highest time if the session has no further message.
func (h *host) nextDeliveryTime(c *conn) int64 {
	unsent := c.session.Window(c.outbound.sent)
	if len(unsent) == 0 {
		if c.session.Waiting() > 0 {
			return 0
		}
		return math.MaxInt64
	}
	at := place{unsent[0].Place().Stream, unsent[0].Place().Seq}
	if kept := h.copies.byPlace[at]; kept != nil {
		return kept.born
	}
	if !unsent[0].HasMessage() {
		return 0
	}
	return h.Machine.StreamOf(at.stream).LogTime(at.seq)
}

// deliverCopy deals with the first claim of a connection if the window has passed it over, and reports whether it has.
func (h *host) deliverCopy(c *conn) bool {
	l := &c.outbound.copies
	if len(l.claims) == 0 || !c.holdsSession() || l.claims[0].born >= h.nextDeliveryTime(c) {
		return false
	}
	claim := l.claims[0]
	// A shared message can enter the window ahead of the session's own, so it proves nothing about those.
	if unsent := c.session.Window(c.outbound.sent); claim.shared == nil && len(unsent) > 0 && unsent[0].Group() != "" {
		return false
	}
	// A member without space may hang. Its part of a shared subscription stays counted as lost until it acknowledges again.
	if claim.shared != nil && !c.takesShared() {
		return false
	}
	h.copies.dropFirst(l)
	if !h.standsIn(claim.liveCopy) {
		return true
	}
	var filter mqttlog.Subscription
	if claim.shared != nil {
		filter = claim.shared.Subscription
	}
	isSent := false
	for terms := range c.eachCopy(mqttlog.Terms{IDs: claim.ids}, claim.split) {
		if h.sendRendered(c, &outgoing{message: claim.message, group: filter.Group, Terms: terms}) {
			isSent = true
		}
	}
	if isSent {
		h.outbox.takeBackLoss(c.id, filter, claim.loss, claim.displacedIn)
	}
	return true
}

// takesShared reports whether a member of a shared subscription has space for another message. It does whenever the next
// delivery of its window can be sent, because that must not pass an older claim.
func (c *conn) takesShared() bool {
	hasUnsent := len(c.session.Window(c.outbound.sent)) > 0
	return c.mayFly(1) && (hasUnsent || len(c.outbound.flights) < sharedWindow)
}

// tickCopies is called once a second. It frees the copies for shared subscriptions when no connection has anything left to get.
func (h *host) tickCopies() {
	if h.copies.byPlace == nil {
		return
	}
	for _, c := range h.byNumber {
		if c.holdsSession() && (c.session.AwaitsAcks() || len(c.session.Window(c.outbound.sent)) > 0) {
			return
		}
	}
	h.copies.dropAll(&h.copies.forSharers)
	if len(h.copies.byPlace) == 0 {
		h.copies = liveCopies{} // a map keeps its largest size
	}
}
