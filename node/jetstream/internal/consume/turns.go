package consume

import (
	"slices"

	"holdfast/node/machine"
)

// Redeliveries go before new messages, as in the NATS server. With order per key, workers that nak a few bad
// messages at once would then never see another key. So such a consumer follows each Deliver that repeated a
// message with a Deliver of new messages only. The turn is not replicated: a new leader begins with redeliveries.

// passTurn gives the next turn to the new messages if the deliveries repeat a message.
func (c *consumer) passTurn(deliveries []machine.Delivery) {
	isRepeated := func(d machine.Delivery) bool { return d.Deliveries > 1 }
	if c.machine.TakesTurns() && slices.ContainsFunc(deliveries, isRepeated) {
		c.newTurn = true
	}
}

// onlyNew reports whether the next Deliver leaves the redeliveries out.
func (c *consumer) onlyNew() bool {
	return c.newTurn && c.machine.TakesTurns() && c.machine.Ready(nothingDue) > 0
}

// nothingDue is a timestamp at which no redelivery is due.
const nothingDue = 0

// dueBy returns the timestamp at which the machine shows the messages of the next Deliver.
func (c *consumer) dueBy(now int64) int64 {
	if c.onlyNew() {
		return nothingDue
	}
	return c.set.Batcher.NextTimestamp(now)
}
