package consume

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/serving/frontend"
	"holdfast/node/machine"
)

// takeDeliveries charges the memory of new deliveries if it fits, and reports whether it does.
func (c *consumer) takeDeliveries(messages int) bool {
	return c.config().AckPolicy == server.AckNone || c.set.Admission.TakeMemory(int64(messages)*c.machine.DeliveryMemory(), frontend.ForDelivering)
}

// memoryRetry is the delay after which a consumer that lacked memory tries again, unless an ack comes
// first.
const memoryRetry = int64(time.Second)

// deliveries returns how many of the wanted messages the consumer may deliver, and charges their
// memory. When the reserve is used up, the consumer gets its redeliveries and a small window of new
// messages. Messages that reach MaxDeliver would make the state grow without bound, so that window
// closes far beyond the reserve.
func (c *consumer) deliveries(wanted int, timestamp int64) int {
	if c.takeDeliveries(wanted) {
		return wanted
	}
	again := c.machine.Redeliveries(timestamp)
	fresh := min(max(wanted-again, 0), int(max(c.set.Admission.FreeMemory(frontend.ForDelivering), 0)/c.machine.DeliveryMemory()))
	c.set.Admission.ChargeMemory(int64(fresh) * c.machine.DeliveryMemory())
	return min(wanted, again+max(fresh, machine.SpareDeliveries(c.machine, c.set.Admission.FreeMemory(frontend.ForGivingUp) < 0)))
}
