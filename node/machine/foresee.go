package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/nanos"
	"holdfast/node/machine/internal/position"
)

// Footprint says how the commands of a batch could change which new messages a consumer gets next.
type Footprint = command.Footprint

// IsUnawaited reports whether nobody waits for the commit of a batch.
func IsUnawaited(batch []byte) bool { return command.IsUnawaited(batch) }

// Ahead describes the first deliveries and acks of a consumer that are in the log, and not applied yet. The zero
// value stands for none.
type Ahead = position.Ahead

// CountAhead returns the number of those deliveries.
func (c *Consumer) CountAhead(ahead Ahead) uint64 {
	applied := c.position.NextSeq() - 1
	return max(ahead.ConsumerSeq, applied) - applied
}

// Foreseeable reports whether only commands and MaxAge can change the next new messages of the consumer,
// and whether each ack settles only its own message.
func (c *Consumer) Foreseeable() bool {
	s := c.stream
	return s.machine.Level() >= feature.EarlyDeliveries && c.config.AckPolicy == server.AckExplicit &&
		c.position.FollowsStream() && !s.config.AllowMsgTTL && !s.needsCleanup()
}

// UnchangedBy reports whether a batch leaves the next new messages of a Foreseeable consumer as they are.
func (c *Consumer) UnchangedBy(f *Footprint) bool {
	return !f.Unbounded && !(c.stream.publishMayRemove() && f.Stores(c.stream.incarnation))
}

// publishMayRemove reports whether a new message can remove an older one.
func (s *Stream) publishMayRemove() bool {
	config := s.config
	isRing := config.Discard == server.DiscardOld && (config.MaxMsgs > 0 || config.MaxBytes > 0)
	return isRing || config.MaxMsgsPer > 0 || config.AllowRollup || config.AllowMsgSchedules
}

// Foresee visits the deliveries that Batch.DeliverNew makes after those that are ahead, until visit returns
// false. The consumer must be Foreseeable and UnchangedBy all batches before that command, and the command's
// timestamp must not exceed until. Pending and Unacked do not count the messages and acks of those batches.
func (c *Consumer) Foresee(ahead Ahead, until int64, visit func(d Delivery, size int) bool) {
	messages, passed := &c.stream.messages, c.CountAhead(ahead)
	maxAge := nanos.Span(c.stream.config.MaxAge)
	c.position.EachNewAfter(ahead, passed, func(seq uint64) bool {
		r, _ := messages.Index().Get(seq)
		expires := maxAge > 0 && messages.TimestampOf(seq) <= until-maxAge
		if expires || messages.IsReplaced(seq, r.Subject) {
			return false
		}
		d := Delivery{
			StreamSeq: seq, ConsumerSeq: c.position.NextSeq() + passed, Deliveries: 1,
			Pending: c.position.Waiting() - passed - 1, Unacked: c.position.Unacked.Len() + int(passed),
			Stamp: messages.Date(r.Time()), Location: messages.Locate(&r),
		}
		passed++
		return visit(d, messages.PlainSize(&r))
	})
}
