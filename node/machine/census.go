package machine

import (
	"iter"
	"maps"
)

// EachStream yields the streams of all accounts in no particular order, without those that are
// being restored. The caller may apply entries between two steps. A stream that is created or
// deleted meanwhile may be left out, and no stream is yielded twice.
func (m *Machine) EachStream() iter.Seq[*Stream] {
	return func(yield func(*Stream) bool) {
		for s := range maps.Values(m.byID) {
			if !s.intake && !yield(s) {
				return
			}
		}
	}
}

// EachConsumer is like EachStream, for the consumers that the API shows.
func (m *Machine) EachConsumer() iter.Seq[*Consumer] {
	return func(yield func(*Consumer) bool) {
		for c := range maps.Values(m.consumers) {
			if !c.stream.intake && !c.Direct() && !yield(c) {
				return
			}
		}
	}
}

// Size returns the Msgs and Bytes of State. Unlike State, it does not read the index.
func (s *Stream) Size() (messages, bytes uint64) { return s.messages.Count(), s.messages.Bytes() }

// Outstanding returns the NumPending, NumAckPending and NumRedelivered of State, without allocating.
func (c *Consumer) Outstanding() (pending uint64, unacknowledged, redelivered int) {
	c.catchUp()
	if c.config.MaxDeliver != 1 { // otherwise there are no redeliveries to report
		redelivered = c.position.Unacked.Redelivered() + c.position.Unacked.ExhaustedLen()
	}
	return c.position.Waiting(), c.position.Unacked.Len(), redelivered
}
