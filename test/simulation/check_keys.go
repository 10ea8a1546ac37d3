package simulation

import "fmt"

// inKeyOrder: a worker gets a step of a key only after some worker has responded to the step before. A
// disaster may lose that step.
func (c *checks) inKeyOrder(key, step, answered int) {
	if step > answered+1 && !c.world.plan.disaster {
		c.world.fail("out of order: a worker gets step %d of key %d, whose last finished step is %d", step, key, answered)
	}
}

// keysHeld: after each entry, only the oldest message of a key in the queue of orders is in flight. The
// consumer counts all others as pending, and its ack floor is below all of them.
func (c *checks) keysHeld(p *process) {
	consumer := p.member.Machine().Consumer(ordersName, workerName)
	if consumer == nil {
		return
	}
	queue, state, inFlight := consumer.Stream().State(), consumer.State(), 0
	for key := range orderKeys {
		oldest, _ := consumer.Stream().Next(1, fmt.Sprint(ordersName, ".", key, ".*"))
		if _, delivered := consumer.Unanswered(oldest.Seq); delivered {
			inFlight++
		}
	}
	switch {
	case state.NumAckPending != inFlight:
		c.world.fail("out of order: %s has %d orders in flight, and only %d are the oldest of their keys", p.host.name, state.NumAckPending, inFlight)
	case state.NumPending+uint64(inFlight) != queue.Msgs || queue.Msgs > 0 && state.AckFloor.Stream >= queue.FirstSeq:
		c.world.fail("wrong count of orders: %s has %d from sequence %d on, and the consumer %+v", p.host.name, queue.Msgs, queue.FirstSeq, state)
	case consumer.BlockedKeys().Count > 1:
		c.saw("message waited for a key that is not stuck")
	}
}
