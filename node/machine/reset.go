package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/losscause"
)

// reset applies a reset command (consumer.resetStartingSeqLocked of the NATS server). The consumer
// forgets its deliveries and continues at seq, or after its ack floor if seq is 0. Result.Seq is the
// new position.
func (c *Consumer) reset(seq uint64, result *Result) *server.ApiError {
	if err := c.checkReset(seq); err != nil {
		return server.NewJSConsumerInvalidResetError(err)
	}
	if c.stream.machine.CountsLosses() && !c.feedsStream() { // a receiver asks to skip the messages that it has
		c.countLoss(losscause.Reset, c.position.LeftByRestart(seq))
	}
	c.restart(seq, result)
	return nil
}

// checkReset refuses a sequence before the consumer's start. The consumer that a source has made follows that source,
// whose edit may go back further.
func (c *Consumer) checkReset(seq uint64) error {
	if c.config.Sourcing && c.stream.machine.Level() >= feature.SourceEdits {
		return nil
	}
	return c.position.CheckReset(seq)
}

// MayResetTo reports whether the consumer's deliver policy allows a reset to seq.
func (c *Consumer) MayResetTo(seq uint64) bool { return c.checkReset(seq) == nil }

// restart is reset without the check of the sequence.
func (c *Consumer) restart(seq uint64, result *Result) {
	c.resumption.awaited = false
	c.standing = standing{}
	if c.hasLetters() {
		result.Seq = c.restartWithLetters(seq)
	} else {
		result.Seq = c.position.Restart(seq)
	}
	c.revokeRedelivered(result.Seq)
	if c.confirmsCopies() && c.losses.HasRevocable() { // later acks say nothing about the earlier deliveries
		c.losses.EndRevoking()
		c.touchCount()
	}
	c.stream.consumers.index(c)
	c.touch()
	if s := c.stream; s.config.Retention == server.InterestPolicy {
		s.startReview(s.messages.FirstSeq(), true)
	}
}
