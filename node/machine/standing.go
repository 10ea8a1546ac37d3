package machine

import (
	"encoding/binary"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/consumerloss"
	"holdfast/protocol"
)

// standing has the facts about a worker that decide which of its losses are taken back. It is zero below level 8.
type standing struct {
	// newcomer says that the consumer was created to begin with the stream's oldest message, whichever that is, and has
	// delivered nothing yet. A ring turns on meanwhile, so the worker really begins with its first delivery.
	newcomer bool
	// acknowledged is the highest sequence that a consumer with AckAll has acknowledged while it had a revocable loss.
	acknowledged uint64
}

// append encodes the standing for a checkpoint. It appends nothing for the zero value.
func (s standing) append(dst []byte) []byte {
	if s == (standing{}) {
		return dst
	}
	return binary.AppendUvarint(command.AppendFlag(dst, s.newcomer), s.acknowledged)
}

func readStanding(r *protocol.Reader) standing {
	return standing{newcomer: r.Byte() == 1, acknowledged: r.Uvarint()}
}

// noteNewcomer follows the creation of a consumer. A queue or an interest stream keeps each message for somebody, and a
// successor goes on with the work of the former consumer. So neither has newcomers.
func (c *Consumer) noteNewcomer() {
	s := c.stream
	joinsBacklog := s.config.Retention == server.LimitsPolicy && c.config.DeliverPolicy == server.DeliverAll && s.messages.Count() > 0
	c.standing.newcomer = s.machine.KnowsSenders() && joinsBacklog && c.leavesLosses()
}

func (c *Consumer) endNewcomer() {
	if c.standing.newcomer {
		c.standing.newcomer = false
		c.touchCount()
	}
}

// beginWork follows a delivery. If a newcomer has missed only messages that are older than itself, it has all that a
// consumer created now would have. Those messages become intended losses.
func (c *Consumer) beginWork() {
	if !c.standing.newcomer {
		return
	}
	c.endNewcomer()
	losses := c.losses.Open(c.lossMoment())
	if slices.ContainsFunc(losses, func(l ConsumerLoss) bool { return l.New }) {
		return
	}
	for _, l := range losses {
		if l.Cause.IsLimit() {
			c.losses.Drop(l.Cause)
			for _, r := range l.Ranges {
				c.countLoss(losscause.BeforeStart, consumerloss.Messages{Range: r})
			}
		}
	}
}

func (c *Consumer) noteAcknowledged(seq uint64) {
	if seq > c.standing.acknowledged && c.stream.machine.KnowsSenders() && c.losses.HasRevocable() {
		c.standing.acknowledged = seq
		c.touchCount()
	}
}
