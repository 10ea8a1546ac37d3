package broker

import (
	"iter"
	"time"

	"holdfast/internal/mqtt/mqttlog"
)

// overflow says what a connection's queue has dropped since it was last empty.
type overflow struct {
	hasMissed bool // a message with QoS 0
	hasLost   bool // a message with QoS 1 or 2
}

// countDrop follows a message for which a connection's queue has no space. The count of QoS 0 stays at this member, because
// such traffic writes nothing to the log.
func (h *host) countDrop(c *conn, qos byte) {
	if qos > 0 {
		c.outbound.overflow.hasLost = true
		h.count(c, mqttlog.SlowClient, "")
		return
	}
	c.outbound.overflow.hasMissed = true
	c.traffic.Missed++
	c.traffic.LastMissed = h.timeOfTick()
	h.missed++
}

// SlowSubscribersOf yields the connections that have missed a message with QoS 0 within a period, or have not caught up since.
// They come in no order, and some may have ended.
func SlowSubscribersOf(b *Broker, period time.Duration) iter.Seq[Peer] {
	return func(yield func(Peer) bool) {
		if b.host.missed == 0 {
			return
		}
		since := b.Node.Now() - int64(period)
		for p := range b.Peers() {
			c := b.host.byNumber[p.Number]
			isBehind := c != nil && c.outbound.overflow.hasMissed
			if (isBehind || p.Traffic.LastMissed > since) && !yield(p) {
				return
			}
		}
	}
}
