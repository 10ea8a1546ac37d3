package broker

import "holdfast/internal/mqtt/packet"

// Traffic counts the PUBLISH packets of a connection, and the bytes of their payloads. In is from the device.
type Traffic struct {
	MessagesIn, BytesIn   uint64
	MessagesOut, BytesOut uint64
	LastIn                int64 // the log's time
	// Missed counts the messages with QoS 0 that the connection's queue has dropped. LastMissed is the log's time.
	Missed     uint64
	LastMissed int64
}

// tickTime is the log's time, as it was read during some tick.
type tickTime struct {
	untilTick uint64
	now       int64
}

// timeOfTick reads the clock at most once in a tick. A read for each message would cost QoS 0 about 4 % of its processor time.
func (h *host) timeOfTick() int64 {
	if h.ticks >= h.tickTime.untilTick {
		h.tickTime = tickTime{untilTick: h.ticks + 1, now: h.Node.Now()}
	}
	return h.tickTime.now
}

func (t *Traffic) countIn(p *packet.Packet, now int64) {
	t.MessagesIn++
	t.BytesIn += uint64(len(p.Payload))
	t.LastIn = now
}

func (t *Traffic) countOut(p *packet.Packet) {
	t.MessagesOut++
	t.BytesOut += uint64(len(p.Payload))
}

func (t *Traffic) add(other Traffic) {
	t.MessagesIn += other.MessagesIn
	t.BytesIn += other.BytesIn
	t.MessagesOut += other.MessagesOut
	t.BytesOut += other.BytesOut
	t.LastIn = max(t.LastIn, other.LastIn)
	t.Missed += other.Missed
	t.LastMissed = max(t.LastMissed, other.LastMissed)
}
