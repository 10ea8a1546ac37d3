package admission

import "holdfast/node/machine/internal/command"

// Holds reports whether the precondition of a publish holds. The earlier messages of its atomic
// batch count as stored.
func (c *Checker) Holds(p *command.Precondition, message *command.Message, batch *AtomicBatch) bool {
	switch p.Kind {
	case command.PrefaceCounter, command.PrefaceBroken:
		return c.basedOn(p, message.Subject, batch)
	case command.PrefaceMarker:
		id, ok := c.messages.Subjects().Lookup(message.Subject)
		return ok && c.messages.Subjects().Count(id) == 1 && c.messages.LastOfSubject(id) == p.A
	case command.PrefaceFire:
		return c.schedules.IsDueAt(p.A, int64(p.B))
	}
	return true
}

// basedOn reports whether the last message of a subject is the base that a counter's precondition names.
func (c *Checker) basedOn(p *command.Precondition, subject []byte, batch *AtomicBatch) bool {
	if batch.has(subject) {
		last := batch.subjects[string(subject)]
		return p.B == uint64(command.BaseSequence) && last.last == p.A || p.B == uint64(command.BaseSlot) && uint64(last.slot) == p.A
	}
	seq := c.messages.LastOfLiteral(subject)
	if p.B == uint64(command.BaseSequence) {
		return seq == p.A
	}
	r, ok := c.messages.Index().Get(seq)
	if p.B == uint64(command.BaseSlot) {
		return ok && r.Entry == c.stream.Entry() && uint64(r.Slot) == p.A
	}
	return ok && uint64(r.Timestamp)+uint64(r.Slot) == p.A
}
