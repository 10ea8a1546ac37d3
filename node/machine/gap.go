package machine

import (
	"holdfast/internal/feature"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/gaps"
	"holdfast/protocol"
)

// The origin of a source or mirror may have removed messages that the copy lacks, for example because the copy
// was restored from a backup. The leaders at both ends find such a gap when the copy connects. The machine
// records it, so that it stays in the status until the operator has seen it.

type (
	// Gap is a range of sequences that a source or mirror could not copy.
	Gap = command.Gap
	// NotedGap is a Gap with the log index of the entry that recorded it.
	NotedGap = gaps.Noted
	// Contact says where a source or mirror began when it first reached its origin.
	Contact = command.Contact
)

// RecordsGaps reports whether the cluster's level allows Batch.NoteGap.
func (m *Machine) RecordsGaps() bool { return m.Level() >= feature.CopyGaps }

// Gaps returns the gaps that the operator has not cleared, oldest first. The caller must not change them, or
// keep them beyond the next Apply.
func (m *Machine) Gaps() []NotedGap { return m.gaps.Open() }

// JoinedGaps is Gaps as the operator sees them: those of a copy that overlap are one.
func (m *Machine) JoinedGaps() []NotedGap { return m.gaps.Joined() }

// HasGap reports whether a gap was recorded already. The operator may have cleared it since.
func (m *Machine) HasGap(g Gap) bool { return m.gaps.Has(g) }

// LatestLoss returns the log index of the latest declared loss or gap, or 0 if the operator has cleared all.
func (m *Machine) LatestLoss() uint64 {
	index := m.Losses().Index
	if open := m.Gaps(); len(open) > 0 {
		index = max(index, open[len(open)-1].Index)
	}
	return index
}

// gapCommand applies a Batch.NoteGap. It returns false for another command, and below its level.
func (m *Machine) gapCommand(body *protocol.Reader, op command.Opcode) bool {
	if op != command.OpNoteGap || !m.RecordsGaps() {
		return false
	}
	g := command.ReadGap(body)
	if !body.Failed() {
		m.gaps.Add(m.index, g)
	}
	return true
}

// FirstContact returns where the source with that SourceName began, or the mirror for "". It is zero before the first
// contact, and once the copy has a position. A mirror takes its origin's position and identity at the first contact, so
// only the mirror of an origin that never had a message stays without a position.
func (s *Stream) FirstContact(source string) Contact {
	if source != "" {
		return s.sources.Contact(source)
	}
	if identity := s.identities.Mirrored.Identity; identity != "" && s.MirrorPosition() == 0 {
		return Contact{Next: 1, Identity: identity}
	}
	return Contact{}
}

// contactCommand applies a Batch.NoteContact. It returns false for another command, and below its level.
func (m *Machine) contactCommand(body *protocol.Reader, op command.Opcode, result *Result) bool {
	if op != command.OpNoteContact || m.Level() < feature.SourceEdits {
		return false
	}
	s, source, contact := m.namedStream(body, result), body.Bytes(body.Uvarint()), command.ReadContact(body)
	if s != nil && !body.Failed() {
		s.sources.NoteContact(string(source), contact)
		s.touch()
	}
	return true
}
