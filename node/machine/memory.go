package machine

import (
	"holdfast/node/machine/internal/logspace"
	"holdfast/node/machine/internal/ram"
)

// The machine estimates the RAM of its state, so that the leader can reject commands that would not
// fit. At the end of an entry it measures each touched stream and consumer again, from lengths and
// counters alone. The estimate is not part of the replicated state. It may differ a little between
// members, and no result depends on it. Package ram has the sizes.

// memoryEstimate is the sum over all streams, all consumers and the table of log space.
type memoryEstimate struct {
	total   int64 // without ofStreaming
	entries int64 // the share of the table of log space
	limit   int64 // see LimitMemory; 0: none

	ofConsumers, ofStreaming int64
	// Touched since they were measured.
	streams   []*Stream
	consumers []*Consumer
}

// memoryShare is the part of memoryEstimate.total of one stream or consumer.
type memoryShare struct {
	bytes int64
	stale bool // it is listed in the memoryEstimate
}

// Memory is an estimate of the RAM that the state takes, in bytes. It costs nothing.
func (m *Machine) Memory() int64 { return m.memory.total + m.memory.ofStreaming }

// LimitMemory sets the bytes beyond which the machine drops lookup tables that only make it faster
// (subjecttable.PrefixCache). It changes no result.
func (m *Machine) LimitMemory(bytes int64) { m.memory.limit = bytes }

func (e *memoryEstimate) touchStream(s *Stream) {
	if !s.memory.stale {
		s.memory.stale = true
		e.streams = append(e.streams, s)
	}
}

func (e *memoryEstimate) touchConsumer(c *Consumer) {
	if !c.memory.stale {
		c.memory.stale = true
		e.consumers = append(e.consumers, c)
	}
}

// update measures the streams and consumers that were touched.
func (e *memoryEstimate) update() {
	for _, s := range e.streams {
		s.messages.Shrink()
		s.dedup.Shrink()
		s.schedules.Shrink()
		e.set(&s.memory, measureStream(s))
	}
	for _, c := range e.consumers {
		if c.deleted { // Machine.changes refers to it until the next checkpoint
			c.position.Release()
		}
		c.position.Unacked.Shrink()
		bytes := measureConsumer(c)
		e.ofConsumers += bytes - c.memory.bytes
		c.stream.consumerMemory += bytes - c.memory.bytes
		e.set(&c.memory, bytes)
	}
	clear(e.streams)
	clear(e.consumers)
	e.streams, e.consumers = e.streams[:0], e.consumers[:0]
}

func (e *memoryEstimate) set(share *memoryShare, bytes int64) {
	e.total += bytes - share.bytes
	*share = memoryShare{bytes: bytes}
}

// measureEntries visits the whole table of log space, so only a checkpoint or a restore calls it.
func (e *memoryEstimate) measureEntries(t *logspace.Table) {
	bytes := t.Memory()
	e.total += bytes - e.entries
	e.entries = bytes
}

// measureAll makes the estimate of a machine that was restored.
func (e *memoryEstimate) measureAll(m *Machine) {
	for _, s := range m.byID {
		e.touchStream(s)
	}
	for _, c := range m.consumers {
		e.touchConsumer(c)
	}
	e.update()
	e.measureEntries(&m.space)
}

func measureStream(s *Stream) int64 {
	if s.deleted {
		return 0
	}
	return s.configMemory() + s.ledger.Memory() + s.messages.Memory() + s.dedup.Memory() +
		s.schedules.Memory() + s.fast.Memory() + int64(8*cap(s.review.previous))
}

func measureConsumer(c *Consumer) int64 {
	if c.deleted {
		return 0
	}
	bytes := ram.ConsumerBytes(c.config, len(c.encoded)) + c.position.Memory() + c.losses.Memory()
	if c.letters != nil {
		bytes += c.letters.Measure()
	}
	return bytes
}

// Fits implements subjecttable.Memory.
func (e *memoryEstimate) Fits(extra int64) bool {
	return e.limit == 0 || e.total+e.ofStreaming+extra <= e.limit
}

// ForgetHeads drops the prefix indexes of subjects that no filter has used for a while. Call it once
// a second.
func (m *Machine) ForgetHeads() { m.shared.Prefixes.Tick() }
