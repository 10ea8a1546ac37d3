package machine

import (
	"encoding/binary"
	"math"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/protocol"
)

// Checkpoint returns the changes since the previous checkpoint, as of the last applied entry: pairs to
// put and keys to delete. Both are sorted by key, and no key is in both. A value is one page of state,
// such as a block of a message index, a block's liveness, a page of subjects or message IDs, or the
// configuration or state of a stream or consumer.
//
// The caller must not change the values. It must make them durable, in one write with the result of
// Dead, before those of the next call. BeginCheckpoint and Capture do the same in steps.
func (m *Machine) Checkpoint() (puts []protocol.Pair, deletes [][]byte) {
	m.BeginCheckpoint()
	return m.Capture(math.MaxInt).Pairs()
}

// checkpoint writes the stream's small values, and leaves the pages of its messages to Capture.
func (s *Stream) checkpoint() {
	saved := s.machine.saved(s.incarnation)
	if s.changed.config {
		body := binary.LittleEndian.AppendUint64(nil, uint64(s.created))
		body = protocol.AppendText(body, s.account.name)
		saved.Put(checkpoint.KeyStream, append(body, s.encoded...))
		s.changed.config = false
	}
	s.changed.parts = saved.PutParts(checkpoint.KeyStreamState, s.appendState(nil), s.changed.parts)
	if s.changed.ledger {
		s.changed.ledgerParts = saved.PutParts(checkpoint.KeyLedger, s.ledger.Append(nil), s.changed.ledgerParts)
		s.changed.ledger, s.changed.ledgerSaved = false, true
	}
	s.changed.saved = true
	s.schedules.Checkpoint()
	s.dedup.Checkpoint()
	s.messages.BeginCapture()
}

// appendState encodes the value of kind KeyStreamState. restoreStreamState decodes it.
func (s *Stream) appendState(dst []byte) []byte {
	dst = binary.AppendUvarint(s.messages.AppendCounters(dst), s.dedup.NextPage())
	dst = s.review.again.append(s.review.append(dst))
	dst = protocol.AppendText(s.messages.AppendReplaced(dst), s.dedup.LastID())
	flags := s.migration.flags()
	if s.messages.HasOutdated() {
		flags |= flagOutdated
	}
	if s.mirrorReady {
		flags |= flagMirrorReady
	}
	if s.intake {
		flags |= flagIntake
	}
	if !s.identities.IsZero() {
		flags |= flagIdentities
	}
	if s.sources.HasDates() {
		flags |= flagSourceDates
	}
	if s.firstAccount != nil {
		flags |= flagReassigned
	}
	dst = s.identities.Append(append(dst, flags))
	if s.firstAccount != nil {
		dst = protocol.AppendText(dst, s.firstAccount.name)
	}
	dst = s.sources.AppendDates(s.sources.Append(s.migration.append(dst)))
	dst = s.sources.AppendDaily(s.messages.AppendOutdated(s.fast.Append(dst)))
	return s.sources.AppendEdits(dst)
}

func restoreStreamState(s *Stream, r *protocol.Reader) {
	s.messages.RestoreCounters(r)
	nextPage := r.Uvarint()
	s.review = review{pass: readPass(r), again: readPass(r)}
	s.messages.RestoreReplaced(r, max(s.review.end, s.review.again.end))
	s.dedup.Restore(nextPage, string(r.Bytes(r.Uvarint())))
	flags := r.Byte()
	s.mirrorReady, s.intake = flags&flagMirrorReady != 0, flags&flagIntake != 0
	if flags&flagIdentities != 0 {
		s.identities.Restore(r)
	}
	if flags&flagReassigned != 0 {
		s.firstAccount = s.machine.namedAccount(r)
	}
	s.migration = readMigration(flags, r)
	s.sources.Restore(r)
	if flags&flagSourceDates != 0 {
		s.sources.RestoreDates(r)
	}
	s.fast.Restore(r)
	if flags&flagOutdated != 0 {
		s.messages.RestoreOutdated(r)
	}
	if len(r.Rest) > 0 { // no flag is left for it
		s.sources.RestoreDaily(r)
	}
	if len(r.Rest) > 0 {
		s.sources.RestoreEdits(r)
	}
	s.sources.Mark(s.config.Sources, s.messages.FirstSeq(), s.messages.LastTimestamp())
}

func (c *Consumer) checkpoint() {
	saved := c.stream.machine.saved(c.incarnation)
	if c.changed.config {
		body := binary.LittleEndian.AppendUint64(nil, uint64(c.stream.incarnation))
		body = binary.LittleEndian.AppendUint64(body, uint64(c.created))
		saved.Put(checkpoint.KeyConsumer, append(body, c.encoded...))
	}
	parts := c.changed.parts
	if c.changed.state {
		parts = saved.PutParts(checkpoint.KeyConsumerState, c.appendState(nil), parts)
	}
	if c.changed.count {
		saved.Put(checkpoint.KeyConsumerCount, c.appendCount(nil))
	}
	c.changed = consumerChanges{saved: true, parts: parts}
}

func (c *Consumer) appendState(dst []byte) []byte {
	if dst = c.position.AppendState(dst); c.letters != nil {
		dst = c.letters.Append(dst)
	}
	return dst
}

func (c *Consumer) appendCount(dst []byte) []byte {
	flags := byte(0)
	if c.position.Watches() {
		flags |= flagWatches
	}
	if c.migrated {
		flags |= flagMigrated
	}
	if c.resumption != (resumption{}) {
		flags |= flagResumption
	}
	if c.receiver != (receiverState{}) {
		flags |= flagReceiver
	}
	if !c.savedLosses().IsZero() {
		flags |= flagLosses
	}
	if c.losses.HasRevocable() {
		flags |= flagRevocable
	}
	if c.savedProgress() != (progress{}) {
		flags |= flagProgress
	}
	if c.standing != (standing{}) {
		flags |= flagStanding
	}
	dst = binary.LittleEndian.AppendUint64(append(dst, flags), c.position.Count())
	return c.appendOptional(dst)
}

// appendOptional encodes the parts of a consumer's count that have a flag.
func (c *Consumer) appendOptional(dst []byte) []byte {
	dst = c.receiver.append(c.resumption.append(dst))
	dst = c.losses.AppendRevocable(c.savedLosses().Append(dst))
	return c.standing.append(c.savedProgress().append(dst))
}

// BeginCheckpoint begins a checkpoint as of the last applied entry. Capture must have returned the
// previous checkpoint. See package checkpoint for how entries are applied meanwhile.
func (m *Machine) BeginCheckpoint() {
	m.checkpoints.Begin(m.checkpointChanges)
}

// checkpointChanges writes the small values that changed, and lists the streams for Capture.
func (m *Machine) checkpointChanges() {
	slices.SortFunc(m.changes.streams, byIncarnation)
	slices.SortFunc(m.changes.consumers, compareConsumers)
	for _, s := range m.changes.streams {
		s.changed.listed = false
		if !s.deleted {
			s.checkpoint()
			m.capturing = append(m.capturing, s)
		}
	}
	for _, c := range m.changes.consumers {
		if !c.deleted {
			c.checkpoint()
		}
	}
	for _, a := range m.changes.accounts {
		m.saved(a.limitedBy).Put(checkpoint.KeyLimits, a.appendLimits(nil))
	}
	m.outboxes.Checkpoint(m.saved(0), m.eachOutbox)
	m.streaming.Checkpoint()
	m.mqtt.Checkpoint()
	m.calendar.Checkpoint(m.saved(0))
	m.losses.Checkpoint(m.saved(0))
	m.gaps.Checkpoint(m.saved(0))
	m.cleared.Checkpoint(m.saved(0))
	m.declared.Checkpoint(m.saved(0))
	m.SweepErasures()
	m.erasures.Checkpoint(m.saved(0))
	m.space.Checkpoint(m.checkpoints)
	m.memory.measureEntries(&m.space)
	m.changes = changes{}
}

// Capture continues the checkpoint for about work microseconds. It returns nil while more is to do.
func (m *Machine) Capture(work int) *Captured {
	for ; len(m.capturing) > 0; m.capturing = m.capturing[1:] {
		s, repacked := m.capturing[0], false
		if work, repacked = s.messages.Capture(work); repacked {
			m.memory.touchStream(s)
		}
		if work <= 0 {
			return nil
		}
	}
	m.capturing = nil
	m.memory.update()
	return m.checkpoints.Finish()
}

// saved returns the handle for the checkpoint keys of an incarnation.
func (m *Machine) saved(inc Incarnation) checkpoint.Object { return m.checkpoints.Object(uint64(inc)) }

// Flags of a stream's state.
const (
	flagMirrorReady = 1
	flagIntake      = 2
	flagMigrated    = 4 // also a flag of a consumer's count
	flagMigrating   = 8
	flagReassigned  = 16  // adds its first account, after which the consumers of its sources are named
	flagOutdated    = 32  // adds the subjects whose last message was declared lost
	flagIdentities  = 64  // adds the last sequence and the lineage ID of each founding, and a mirror's origin
	flagSourceDates = 128 // adds the date of each source's last message
)

// Flags of a consumer's count.
const (
	flagWatches    = 1
	flagResumption = 2 // it waits for a reset, or has resumed in a work queue
	flagReceiver   = 8 // adds where its receiver has left the stream's history, and the last confirmed sequence
	flagLosses     = 16
	flagProgress   = 32
	flagRevocable  = 64
	flagStanding   = 128
)
