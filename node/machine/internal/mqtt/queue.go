package mqtt

import (
	"slices"

	"holdfast/internal/heap"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/ram"
)

// message is a stored message that queues refer to.
type message struct {
	at      Place
	bytes   uint32   // that it takes in the queue stream; 0 in any other
	refs    int32    // the holders that are not nil
	gone    bool     // it has left its stream
	holders []*queue // each delivery knows its slot
}

// heldOfStream has the messages of one stream that queues refer to.
type heldOfStream struct {
	bySeq map[uint64]*message
	peak  int // see ram.Shrunk
}

// find returns nil if no queue refers to the message. of may be nil.
func (of *heldOfStream) find(seq uint64) *message {
	if of == nil {
		return nil
	}
	return of.bySeq[seq]
}

// origin describes the subscriptions that have caused a delivery. It does not change.
type origin struct {
	ids   []uint32
	group *Group
}

// newOrigin returns nil for the usual subscription, which has neither an identifier nor a group.
func newOrigin(id uint32, g *Group) *origin {
	switch {
	case id != 0:
		return &origin{ids: []uint32{id}, group: g}
	case g != nil:
		return &origin{group: g}
	}
	return nil
}

// published is the QoS and the flag RETAIN of a message as its publisher has sent it.
type published struct {
	qos    byte
	retain bool
}

// Delivery is a message in a queue.
type Delivery struct {
	message *message // nil once the queue has let go of it
	origin  *origin
	Number  uint64 // in the window; 0 before
	order   uint64 // while it waits: it goes before the entries of spans from this order on
	slot    int32  // in message.holders
	QoS     byte
	Retain  bool
	// Released says that the client has responded with PUBREC, so it is owed a PUBREL.
	Released bool
	// IsExtra marks all copies of a split message but the last; see Session.ExtraCopies. It is not part of the state.
	IsExtra   bool
	isCopy    bool          // its message was split into several; see copies.go
	lostBy    mqttlog.Cause // why a delivery in the window lacks its message; 0 if that is no loss
	converted bool          // it has come from the gateway's stream
	// These two are only for shared subscriptions.
	published published
	declined  uint16 // counts the members that may not read the message; for a bridge, see Refusal
}

// HasMessage reports whether the message can still be sent.
func (d *Delivery) HasMessage() bool { return d.message != nil && !d.message.gone }

// Place returns the place that the message has or had. It is zero once the queue has let go of the message.
func (d *Delivery) Place() Place {
	if d.message == nil {
		return Place{}
	}
	return d.message.at
}

// SubscriptionIDs returns the identifiers that the client gets with the message. The caller must not change them.
func (d *Delivery) SubscriptionIDs() []uint32 {
	if d.origin == nil {
		return nil
	}
	return d.origin.ids
}

// Group returns the name of the shared subscription that the message has come through, or "".
func (d *Delivery) Group() string {
	if d.origin == nil || d.origin.group == nil || d.origin.group.deleted {
		return ""
	}
	return d.origin.group.Name
}

// queue has the messages of a session or of a group.
type queue struct {
	saved
	registry *Registry
	session  *Session // one of these two is nil
	group    *Group

	window    []Delivery // by number; a group has none
	lastFound int        // see findInWindow; not part of the state
	// waiting may have deliveries whose message is gone. They count nowhere, and a checkpoint lacks them.
	waiting []Delivery
	// parked is like waiting, for the messages that the user of the present connection may not read.
	parked       []Delivery
	popped       int    // from these two since their last copy; not part of the state
	count, bytes uint64 // of the deliveries that have their message
	copies       copyIndex
	losses       []Loss

	// The deliveries are private. The spans have the other waiting messages.
	spans heap.Heap[*span]
	// The sums over the spans.
	counted tally
	credit  uint64
}

// Messages returns the number of messages in the queue.
func (q *queue) Messages() uint64 { return q.private().messages + q.spanned().messages }

// private returns the messages of the deliveries. The copies of a message count once.
func (q *queue) private() tally { return tally{q.count, q.bytes}.minus(q.copies.surplus) }

func (q *queue) touch() {
	if q.session != nil {
		q.registry.all.touch(q.session)
	} else {
		q.registry.all.touch(q.group)
	}
}

// hold returns the record of a stored message, which the caller must add to a queue. It returns nil if the message is gone.
func (r *Registry) hold(at Place) *message {
	of := r.all.held[at.Stream]
	if m := of.find(at.Seq); m != nil {
		return m
	}
	bytes, exists := r.sizeAt(at)
	if !exists {
		return nil
	}
	m := &message{at: at, bytes: bytes}
	if of == nil {
		of = &heldOfStream{bySeq: map[uint64]*message{}}
		r.all.held[at.Stream] = of
	}
	of.bySeq[at.Seq] = m
	r.all.heldCount++
	*r.all.memory += mqttlog.MessageMemory
	return m
}

// sizeAt returns the bytes that a message takes in the queue stream, or 0 in any other.
func (r *Registry) sizeAt(at Place) (bytes uint32, exists bool) {
	messages := r.all.streams.Messages(at.Stream)
	if messages == nil {
		return 0, false
	}
	record, exists := messages.Index().Get(at.Seq)
	if !exists || at.Stream != r.QueueStream {
		return 0, exists
	}
	return uint32(messages.Size(len(messages.Subjects().Name(record.Subject)), record.Content)), true
}

func (all *Accounts) unhold(m *message) {
	all.heldCount--
	of := all.held[m.at.Stream]
	delete(of.bySeq, m.at.Seq)
	of.bySeq = ram.Shrunk(of.bySeq, &of.peak)
	*all.memory -= mqttlog.MessageMemory
}

// refer makes a delivery of this queue refer to a message.
func (q *queue) refer(d *Delivery, m *message) {
	if len(m.holders) > 2*int(m.refs) { // a retained message can outlive many deliveries
		d.slot = int32(slices.Index(m.holders, nil))
	} else {
		d.slot = int32(len(m.holders))
		m.holders = append(m.holders, nil)
	}
	d.message = m
	m.holders[d.slot] = q
	m.refs++
	q.add(m)
	if d.isCopy {
		q.copies.add(m, d.slot)
	}
}

func (q *queue) add(m *message) {
	q.count++
	q.bytes += uint64(m.bytes)
	q.registry.queued++
	q.registry.all.steps++
	*q.registry.all.memory += mqttlog.DeliveryMemory
	q.touch()
}

func (q *queue) subtract(m *message) {
	q.count--
	q.bytes -= uint64(m.bytes)
	q.registry.queued--
	*q.registry.all.memory -= mqttlog.DeliveryMemory
	q.touch()
}

// transfer lets another queue hold the message of a delivery. The caller moves the delivery.
func (q *queue) transfer(d *Delivery, to *queue) {
	q.subtract(d.message)
	to.add(d.message)
	d.message.holders[d.slot] = to
}

// letGo ends the reference of a delivery. The queue stream keeps only the messages that a queue refers to.
func (q *queue) letGo(d *Delivery) {
	if !d.HasMessage() {
		return
	}
	m, r := d.message, q.registry
	d.message = nil
	q.subtract(m)
	if d.isCopy {
		q.copies.remove(m, d.slot)
	}
	m.holders[d.slot] = nil
	m.refs--
	if m.refs > 0 {
		return
	}
	r.all.unhold(m)
	if m.at.Stream == r.QueueStream {
		r.all.removeIfUnneeded(m.at)
	}
}

// lose takes a message that has left its stream out of all queues. The client may already have a delivery of its window,
// so that counts only when a connection reports it as missing.
func (all *Accounts) lose(m *message, cause mqttlog.Cause) {
	all.unhold(m)
	m.gone = true
	for slot, q := range m.holders {
		if q == nil {
			continue
		}
		at := q.subtractGone(m, int32(slot))
		switch {
		case cause == mqttlog.Withdrawn && q.sendsSuccessor(m):
		case at >= 0 && (q.session.Connected || !q.IsBridge()): // an outage must not hide the losses of a bridge
			q.window[at].lostBy = cause
		case cause != 0:
			q.countLoss(cause)
		}
		q.waiting = q.withoutGone(q.waiting)
		q.parked = q.withoutGone(q.parked)
	}
}

// findInWindow returns the index of a delivery, or -1. It begins at its last result, because streams mostly remove their messages
// in the order of the window.
func (q *queue) findInWindow(m *message, slot int32) int {
	at := q.lastFound
	for looked := range len(q.window) {
		if at >= len(q.window) {
			at = 0
		}
		if d := &q.window[at]; d.message == m && d.slot == slot {
			q.registry.all.steps += looked
			q.lastFound = at
			return at
		}
		at++
	}
	q.registry.all.steps += len(q.window)
	return -1
}

// withoutGone drops the deliveries that lack their messages from a list, once they are most of it.
func (q *queue) withoutGone(list []Delivery) []Delivery {
	const slack = 16
	if len(list) <= 2*int(q.count)+slack {
		return list
	}
	return slices.Clone(slices.DeleteFunc(list, func(d Delivery) bool { return !d.HasMessage() }))
}

// skipGone drops the first waiting deliveries if their messages are gone, and reports whether one is left.
func (q *queue) skipGone() bool {
	for len(q.waiting) > 0 && !q.waiting[0].HasMessage() {
		q.dropOldest(&q.waiting)
	}
	return len(q.waiting) > 0
}

// pop removes the oldest waiting delivery, after hasWaiting. It still refers to its message.
func (q *queue) pop() Delivery {
	if q.isSpanNext() {
		return q.spans[0].pop()
	}
	d := q.waiting[0]
	d.order = 0
	q.dropOldest(&q.waiting)
	return d
}

// dropOldest shortens waiting or parked. The rest of a list pins its whole array, although the dropped part counts as free.
// So the rest is copied once a third is dropped.
func (q *queue) dropOldest(list *[]Delivery) {
	const slack = 16
	*list = dropFirst(*list)
	if len(*list) == 0 {
		return
	}
	q.popped++
	if q.popped > (len(q.waiting)+len(q.parked))/2+slack {
		q.waiting = slices.Clone(q.waiting)
		q.parked = slices.Clone(q.parked)
		q.popped = 0
	}
}

func dropFirst(list []Delivery) []Delivery {
	const keptCapacity = 4
	list[0] = Delivery{}
	switch {
	case len(list) > 1:
		return list[1:]
	case cap(list) > keptCapacity:
		return nil
	}
	return list[:0]
}

// clear discards all messages.
func (q *queue) clear() {
	q.registry.all.Settle()
	q.clearSpans()
	q.clearDeliveries()
}

func (q *queue) clearDeliveries() {
	for _, list := range [...][]Delivery{q.window, q.parked, q.waiting} {
		for i := range list {
			q.letGo(&list[i])
		}
	}
	q.window = nil
	q.parked = nil
	q.waiting = nil
}

// shrink drops messages until the queue is within the bounds. The oldest go first, because a device needs the latest
// command more than the first. The window comes last, because its client may have those messages already.
func (q *queue) shrink(count, bytes uint64) {
	q.revokeCredit()
	isOver := func() bool { return q.Messages() > count || q.bytes > bytes }
	// The copies of a message lie side by side, and the queue gets no shorter before the last one goes. They are one loss.
	var previous *message
	drop := func(d *Delivery) (isNewLoss bool) {
		isNewLoss = !d.isCopy || d.message != previous
		previous = d.message
		q.letGo(d)
		return isNewLoss
	}
	for ; isOver() && len(q.parked) > 0; q.dropOldest(&q.parked) {
		if q.parked[0].HasMessage() && drop(&q.parked[0]) {
			q.countLoss(mqttlog.FullQueue)
		}
	}
	for isOver() && q.hasWaiting() {
		if q.isSpanNext() {
			q.dropFromSpans(q.Messages() - count)
			continue
		}
		if d := q.pop(); drop(&d) {
			q.countLoss(mqttlog.FullQueue)
		}
	}
	for i := len(q.window) - 1; isOver(); i-- {
		if d := &q.window[i]; d.HasMessage() && drop(d) {
			q.countDroppedFlight(d)
		}
	}
}

// countDroppedFlight leaves the count to a connected client, which may still acknowledge the message. An absent one may never return.
func (q *queue) countDroppedFlight(d *Delivery) {
	if q.registry.shares() && !q.session.Connected {
		q.countLoss(mqttlog.FullQueue)
	} else {
		d.lostBy = mqttlog.FullQueue
	}
}

// reduced takes a thirty-second off a number, and at least 1 unless it is 0.
func reduced(n uint64) uint64 { return n - (n+31)/32 }

// queues returns the queues that have messages.
func (r *Registry) queues() (queues []*queue) {
	for _, s := range r.Sessions() {
		queues = append(queues, &s.queue)
	}
	for _, g := range r.Groups() {
		queues = append(queues, &g.queue)
	}
	return slices.DeleteFunc(queues, func(q *queue) bool { return q.Messages() == 0 })
}
