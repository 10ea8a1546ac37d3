package consume

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/machine"
)

// takeDeliveries is take for so many new deliveries of a consumer.
func (c *consumer) takeDeliveries(messages int) bool {
	return c.config().AckPolicy == server.AckNone || c.set.admission.TakeMemory(int64(messages)*machine.DeliveryMemory, frontend.ForDelivering)
}

// memoryRetry is when a consumer that got nothing for lack of memory is looked at again,
// unless an acknowledgement comes before.
const memoryRetry = int64(time.Second)

// deliveries returns how many of the wanted messages a consumer may be given, and charges for
// them. When the reserve is used up, it gets redeliveries and a small window of new messages.
// Messages that it lets run into MaxDeliver would make the state grow without end, so far
// beyond the reserve they close that window.
func (c *consumer) deliveries(wanted int) int {
	if c.takeDeliveries(wanted) {
		return wanted
	}
	again := c.machine.Redeliveries(c.set.batcher.NextTimestamp(c.set.node.Now()))
	fresh := min(max(wanted-again, 0), int(max(c.set.admission.FreeMemory(frontend.ForDelivering), 0)/machine.DeliveryMemory))
	c.set.admission.ChargeMemory(int64(fresh) * machine.DeliveryMemory)
	return min(wanted, again+max(fresh, machine.SpareDeliveries(c.machine, c.set.admission.FreeMemory(frontend.ForGivingUp) < 0)))
}
