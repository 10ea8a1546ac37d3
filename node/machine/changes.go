package machine

import "holdfast/node/machine/internal/checkpoint"

// changes lists the objects that changed since the last checkpoint.
type changes struct {
	streams   []*Stream
	consumers []*Consumer
	accounts  []*Account // whose limits changed
}

// streamChanges says which of a stream's own values the next checkpoint must write.
type streamChanges struct {
	listed bool // in changes.streams
	config bool // the configuration changed
	saved  bool // a checkpoint has written the configuration and the state
	parts  int  // continuation pages of the state in the checkpoint

	ledger      bool // the ledger changed
	ledgerSaved bool // a checkpoint has written it
	ledgerParts int  // its continuation pages in the checkpoint
}

// consumerChanges says which of a consumer's values the next checkpoint must write.
type consumerChanges struct {
	listed bool // in changes.consumers
	config bool
	state  bool
	count  bool
	saved  bool // a checkpoint has written all its keys
	parts  int  // continuation pages of the state in the checkpoint
}

// touch includes the stream in the next checkpoint and the next memory estimate. Every command that
// changes the stream or one of its components must call it.
func (s *Stream) touch() {
	s.machine.memory.touchStream(s)
	if !s.changed.listed {
		s.changed.listed = true
		s.machine.changes.streams = append(s.machine.changes.streams, s)
	}
}

// forgetSaved deletes the keys of a deleted stream from the checkpoint. Its messages are gone already.
func (s *Stream) forgetSaved() {
	s.dedup.Delete()
	if saved := s.machine.saved(s.incarnation); s.changed.saved {
		saved.Delete(checkpoint.KeyStream)
		saved.DeleteParts(checkpoint.KeyStreamState, s.changed.parts)
		if s.changed.ledgerSaved {
			saved.DeleteParts(checkpoint.KeyLedger, s.changed.ledgerParts)
		}
	}
}

// touch notes that the consumer's state changed, and perhaps its count.
func (c *Consumer) touch() {
	c.touchCount()
	c.changed.state = true
}

// touchCount notes that only the count changed.
func (c *Consumer) touchCount() {
	c.stream.machine.memory.touchConsumer(c)
	if c.HasKeys() {
		c.touchKeys()
	}
	c.changed.count = true
	if !c.changed.listed {
		c.changed.listed = true
		c.stream.machine.changes.consumers = append(c.stream.machine.changes.consumers, c)
	}
}

// forgetSaved deletes the keys of a deleted consumer from the checkpoint.
func (c *Consumer) forgetSaved() {
	c.stream.machine.memory.touchConsumer(c)
	if saved := c.stream.machine.saved(c.incarnation); c.changed.saved {
		saved.Delete(checkpoint.KeyConsumer)
		saved.DeleteParts(checkpoint.KeyConsumerState, c.changed.parts)
		saved.Delete(checkpoint.KeyConsumerCount)
	}
}
