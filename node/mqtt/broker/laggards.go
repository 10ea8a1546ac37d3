package broker

import (
	"cmp"
	"slices"

	"holdfast/internal/heap"
)

// The rule: once the queues of all connections are full, a client that keeps up takes its space from the largest backlogs that
// have waited. So the queues do not grow for it, and nobody waits.
//
// A client lags if its oldest message has waited at least half as long as that of the median backlog, by bytes. So half of all
// bytes can always be taken. No fixed time would do: a stall can fill the queues within a second, and a client on a slow line
// can need a minute for a burst.
//
// A laggard loses its newest messages, as if they had found no space. Those with QoS 0 go first.

const (
	// rankingTicks is how long one ranking holds, because making it visits every connection.
	rankingTicks = ticksPerSecond / 10
	// smallLagTicks protects a backlog within fairLiveBytes. A broadcast to a healthy fleet can fill the queues with those.
	smallLagTicks = uint32(2 * ticksPerSecond)
	// shedDivisor makes a laggard give up that part of its backlog at once, because each time may search its whole queue.
	shedDivisor = 64
)

// laggards is a ranking of the backlogs.
type laggards struct {
	lagTicks uint32 // the wait from which a client lags; 0 if most bytes have only just come, so that nobody takes any
	// The largest backlog is the first. Each counts only the bytes that a message with such a QoS may take.
	forQoS0, forAcked heap.Heap[backlog]
	freedBytes        int // that no message has taken yet
}

type backlog struct {
	conn        *conn
	bytes       int
	waitedTicks uint32
}

func (b backlog) Position() *heap.Position { return nil }

func (b backlog) Before(other backlog) bool {
	return cmp.Or(cmp.Compare(other.bytes, b.bytes), byAge(b.conn, other.conn)) < 0
}

func (h *host) waitedTicks(c *conn) uint32 {
	if len(c.outbound.queue) == 0 {
		return 0
	}
	return uint32(h.ticks) - c.outbound.queue[0].queuedTick
}

// backlogFor estimates the RAM of a connection's queue that a message with that QoS may take.
func (h *host) backlogFor(c *conn, qos byte) backlog {
	o := &c.outbound
	bytes := o.queueBytes
	if qos == 0 && !o.overflow.hasLost { // QoS 0 must not cause a client's first loss of an acknowledged message
		bytes -= o.ackedBytes
	}
	if bytes == 0 {
		return backlog{}
	}
	// The messages of a broadcast exist once, however many queues have them.
	if last := o.queue[len(o.queue)-1].message; last != nil && last.queues > 1 {
		bytes = min(bytes, bytes/last.queues+len(o.queue)*outgoingBytes)
	}
	return backlog{conn: c, bytes: bytes, waitedTicks: h.waitedTicks(c)}
}

func (h *host) rankLaggards() *laggards {
	var all []backlog
	for _, c := range h.byNumber {
		if b := h.backlogFor(c, 1); b.bytes > 0 {
			all = append(all, b)
		}
	}
	l := &laggards{lagTicks: medianWaitTicks(all) / 2}
	for _, b := range all {
		l.enter(&l.forAcked, b)
		l.enter(&l.forQoS0, h.backlogFor(b.conn, 0))
	}
	return l
}

// medianWaitTicks returns the wait that the backlogs with half of all bytes have reached. It sorts them.
func medianWaitTicks(all []backlog) uint32 {
	slices.SortFunc(all, func(a, b backlog) int { return cmp.Compare(b.waitedTicks, a.waitedTicks) })
	total, older := 0, 0
	for _, b := range all {
		total += b.bytes
	}
	for _, b := range all {
		older += b.bytes
		if older >= total/2 {
			return b.waitedTicks
		}
	}
	return 0
}

func (l *laggards) enter(ranking *heap.Heap[backlog], b backlog) {
	if l.mayLose(b) {
		ranking.Put(b)
	}
}

func (l *laggards) mayLose(b backlog) bool {
	return b.bytes > 0 && b.waitedTicks >= l.lagTicks && (b.bytes > fairLiveBytes || b.waitedTicks >= smallLagTicks)
}

// takeSpace frees the space that a message needs in a connection's queue, and reports whether it could.
func (h *host) takeSpace(c *conn, out *outgoing) bool {
	if !c.outbound.isWithin(maxLiveBytes, out.QoS) {
		return false
	}
	if h.laggards == nil {
		h.laggards = h.rankLaggards()
	}
	l := h.laggards
	if h.waitedTicks(c) >= l.lagTicks {
		return false
	}
	ranking := &l.forAcked
	if out.QoS == 0 {
		ranking = &l.forQoS0
	}
	for l.freedBytes < out.message.bytesToQueue() {
		if len(*ranking) == 0 {
			return false
		}
		loser := ranking.Pop().conn
		if l.mayLose(h.backlogFor(loser, out.QoS)) { // it may have caught up since the ranking
			l.freedBytes += h.shed(loser)
			l.enter(ranking, h.backlogFor(loser, out.QoS))
		}
	}
	l.freedBytes -= out.message.bytesToQueue()
	return true
}

// shed drops some of the newest messages in a connection's queue, and returns the RAM that this has freed.
func (h *host) shed(c *conn) (freedBytes int) {
	o, before := &c.outbound, h.liveBytes
	hasQoS0 := o.queueBytes > o.ackedBytes
	isDropped := func(out outgoing) bool { return out.message != nil && (out.QoS == 0 || !hasQoS0) }
	keptBytes, at := o.queueBytes-max(o.queueBytes/shedDivisor, 1), len(o.queue)
	for at > 0 && o.queueBytes > keptBytes {
		at--
		out := &o.queue[at]
		if !isDropped(*out) {
			continue
		}
		if at < o.overtaking.examined {
			o.overtaking.remove(out)
		}
		h.countDrop(c, out.QoS)
		h.discharge(c, out)
	}
	o.queue = o.queue[:at+len(slices.DeleteFunc(o.queue[at:], isDropped))]
	if len(o.queue) < cap(o.queue)/2 { // the places count as freed too
		o.queue = slices.Clone(o.queue)
	}
	h.markDirty(c)
	return before - h.liveBytes
}
