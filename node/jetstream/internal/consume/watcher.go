package consume

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// nats.go replaces a watcher after two silent heartbeat intervals, and forgets its start if it has had no message. A rolling
// restart could cause such a silence. So a watcher gets an early heartbeat from a new leader, and after it has missed one.
// That heartbeat follows the pending messages, because nats.js takes it for the end of a listing or an object.

// IsOrderedPush reports whether a consumer has the configuration of an ordered push consumer, such as a key watcher.
func IsOrderedPush(config *server.ConsumerConfig) bool {
	feedsStream := config.Direct || config.Sourcing
	alone := config.Durable == "" && config.DeliverGroup == ""
	return config.DeliverSubject != "" && config.AckPolicy == server.AckNone && config.FlowControl && alone && !feedsStream
}

// Adopt is Open for a consumer that an earlier leader may have served.
func (cs *Set) Adopt(m *machine.Consumer, now int64) {
	cs.Open(m, now)
	if c := cs.byIncarnation[m.Incarnation()]; c.push != nil {
		c.push.missedBeat = true
		c.schedule()
	}
}

// makeUpForBeat makes the next heartbeat of a watcher due, if it has missed one. The watcher must listen, and have nothing to get.
func (c *consumer) makeUpForBeat(now int64) {
	if p := c.push; p.missedBeat && !c.machine.Searching() && IsOrderedPush(c.config()) {
		// The deliveries of the last leader take another route, so a heartbeat could overtake them.
		p.nextBeat = min(p.nextBeat, max(now, later(c.machine.LastDeliveryTime(), burstPause)))
		c.wakeAt(p.nextBeat)
	}
}
