package machine

import (
	"errors"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/inflight"
)

// reset applies a reset command (consumer.resetStartingSeqLocked of the NATS server). The consumer
// forgets its deliveries and continues at seq, or after its ack floor if seq is 0. Result.Seq is the
// new position.
func (c *Consumer) reset(seq uint64, result *Result) {
	if err := c.checkReset(seq); err != nil {
		result.Err = server.NewJSConsumerInvalidResetError(err)
		return
	}
	if seq == 0 {
		seq = c.floorStream + 1
	}
	result.Seq = seq
	c.restart(seq)
	if s := c.stream; s.config.Retention == server.InterestPolicy {
		s.startReview(s.messages.FirstSeq(), true)
	}
}

// checkReset rejects a sequence that is before the start that the deliver policy sets.
func (c *Consumer) checkReset(seq uint64) error {
	if seq == 0 {
		return nil
	}
	switch policy := c.config.DeliverPolicy; {
	case policy == server.DeliverAll:
		return nil
	case policy == server.DeliverByStartSequence:
		if seq < c.config.OptStartSeq {
			return errors.New("below start seq")
		}
		return nil
	case policy == server.DeliverByStartTime && c.config.OptStartTime != nil:
		first, ok := c.stream.messages.SequenceAt(c.config.OptStartTime.UnixNano())
		if !ok {
			first = c.stream.messages.LastSeq() + 1
		}
		if seq < first {
			return errors.New("below start time")
		}
		return nil
	}
	return errors.New("not allowed")
}

// restart begins again at a sequence.
func (c *Consumer) restart(seq uint64) {
	if len(c.skips) > 0 {
		// The consumer is still delivering the last message of each subject. Only those that are
		// unacknowledged are delivered again.
		skips := c.liveSkips()
		c.unacked.Each(func(d *inflight.Delivery) { skips = append(skips, d.Seq) })
		slices.Sort(skips)
		c.skips = skips
	} else {
		c.cursor = seq
	}
	c.unacked.Reset()
	c.nextSeq, c.lastGiven = 1, seq-1
	c.floorConsumer, c.floorStream = 0, seq-1
	c.lastDelivery, c.lastAck = 0, 0
	c.countWaiting()
	c.stream.consumers.index(c)
	c.touch()
}
