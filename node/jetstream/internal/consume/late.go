package consume

import (
	"slices"
	"time"

	"holdfast/node/machine"
)

// A leader that was frozen or cut off applies its last Deliver long after the commit. Another leader may
// have delivered the messages again by then, and confirmed their acks. Two rules keep such messages from
// a client that has asked since.

// cameTooLate reports whether a request arrived after the batch with the present Deliver had closed. An
// ack that was confirmed before an earlier request was sent precedes the Deliver in the log. The rule
// relies on a consumer having only one Deliver unsent.
func (c *consumer) cameTooLate(p *pull) bool { return p.batch > c.deliverBatch && c.returns() }

// electionTime is how long a leader is silent at least before the others replace it.
const electionTime = int64(500 * time.Millisecond)

// outdated reports whether the Deliver that was just applied is so old that another leader may have
// confirmed the acks of its messages. Even the earlier requests must not get them then: many clients receive
// all deliveries on one subscription, and would take them for the response to their newest request.
//
// The caller gives the messages back. Only a member that still leads can commit the next Deliver. That
// one is sent however long it takes, so that a cluster with slow disks goes on.
func (c *consumer) outdated(deliveries []machine.Delivery) bool {
	if len(deliveries) == 0 || c.push != nil || !c.returns() || c.config().MaxDeliver == 1 || c.set.Members() < 2 {
		return false
	}
	age := c.set.Node.Now() - c.set.Machine.Stamp()
	redelivered := func(d machine.Delivery) bool { return d.Deliveries > 1 } // its ack may come at any time
	return age >= electionTime && (slices.ContainsFunc(deliveries, redelivered) || age >= int64(c.config().AckWait))
}
