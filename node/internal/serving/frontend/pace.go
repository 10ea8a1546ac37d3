package frontend

import "time"

// Pace bounds the bytes that pass through a full store to a sixteenth of the reserve in a second. Checkpoints free them within
// about three seconds. So they leave space for the streams that turn over, which share the first quarter of the reserve.
// The zero Pace is ready for use.
type Pace struct {
	debt time.Duration // that the passed bytes take at this rate
	asOf int64         // the log's time
}

// How far a sender may be ahead of a Pace.
const (
	DeviceBurst = 2 * time.Second
	// UnstoredBurst is for the messages that a stream has refused. Nothing slows their publishers down, so they yield to the devices.
	UnstoredBurst = time.Second
)

// Allows reports whether a sender with that burst may go on.
func (p *Pace) Allows(a Admission, burst time.Duration) bool {
	p.advance(a)
	return p.debt <= burst
}

// Charge counts bytes that pass.
func (p *Pace) Charge(a Admission, bytes int64) {
	p.advance(a)
	if perSecond := a.ReserveBytes() / 16; perSecond > 0 {
		p.debt += time.Duration(bytes) * time.Second / time.Duration(perSecond)
	}
}

func (p *Pace) advance(a Admission) {
	now := a.batcher.node.Now()
	p.debt = max(p.debt-time.Duration(max(now-p.asOf, 0)), 0)
	p.asOf = now
}

// Pass is TakeReserve for a message that passes through a full store. The messages of all accounts share one Pace.
func (a Admission) Pass(bytes int64, use ReserveUse, burst time.Duration) bool {
	pace := &a.queue.passing
	fits := pace.Allows(a, burst) && a.TakeReserve(bytes, use)
	if fits {
		pace.Charge(a, bytes)
	}
	return fits
}
