package member

import (
	"holdfast/node/machine"
	"holdfast/protocol"
)

// calendar is the session as the log's clock sees it. It implements logclock.Calendar.
type calendar struct{ session *session }

func (c calendar) Offset() int64 {
	_, offset := c.session.machine.DateCorrection()
	return offset
}

func (c calendar) Correctable() bool { return c.session.machine.Level() > protocol.BaseLevel }

func (c calendar) Correct(from, offset int64) bool {
	if c.session.handoff.Active() {
		return false
	}
	var batch machine.Batch
	batch.Reset(0) // the front ends' batches may still wait with earlier timestamps
	batch.CorrectDate(from, offset)
	_, err := c.session.Propose(batch.Bytes())
	return err == nil
}
