package machine

import (
	"maps"
	"math"
	"slices"

	"holdfast/internal/feature"
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/declaredloss"
	"holdfast/protocol"
)

// The machine does not know which bytes a member can read. If no member has some bytes, the leader
// finds the references to them with a Search, and proposes Batch.Lose for each. A lost message counts
// as deleted, whatever its stream permits. Consumers, channels, dead letters and schedules refer to a
// message by its sequence, and follow as after any removal. Only notices hold a Location of their own.

// The types about lost messages. See internal/declaredloss and internal/command.
type (
	// Losses describes the declared losses since the operator last cleared them.
	Losses = declaredloss.Report
	// StreamLosses describes the losses of one stream.
	StreamLosses = declaredloss.Stream
	// LostRange is a range of lost sequences.
	LostRange = declaredloss.Range
	// Reference is a message or a notice that needs the bytes at a Location.
	Reference = command.Reference
)

// Losses returns a copy of the record of declared losses.
func (m *Machine) Losses() Losses { return m.losses.Report() }

// DeclaresLosses reports whether the cluster's level allows Batch.Lose and Batch.ClearLosses.
func (m *Machine) DeclaresLosses() bool { return m.Level() >= feature.Losses }

// WouldClear reports whether a Batch.ClearLosses with that index is due: it clears something, and leaves no
// declared loss or gap.
func (m *Machine) WouldClear(index uint64) bool {
	latest := m.LatestLoss()
	if index == 0 || index < latest {
		return false
	}
	clearsConsumers := m.CountsLosses() && m.cleared.Index() < index && index <= m.applied
	return index == latest || clearsConsumers
}

// Search finds the references to some applied entries, in steps. Entries may be applied between the steps.
type Search struct {
	machine *Machine
	scan    Rewrite
}

// BeginSearch begins a search for the references to the entries that wanted accepts.
func (m *Machine) BeginSearch(wanted func(entry uint64) bool) *Search {
	return &Search{m, Rewrite{isSparse: wanted, streams: slices.Sorted(maps.Keys(m.byID))}}
}

// Next inspects about the given number of index rows, and reports whether the search is done. By then it
// has yielded every reference that still exists. The notices come last, because a message that is removed
// during the search may leave one.
func (s *Search) Next(rows int, yield func(Reference)) (done bool) {
	found, done := s.machine.Sparse(&s.scan, nil, math.MaxInt, rows)
	for _, m := range found {
		yield(Reference{Stream: m.Stream, Number: m.Seq, Location: m.Location})
	}
	if !done {
		return false
	}
	for account, outbox := range s.machine.eachOutbox {
		notices := outbox.After(0)
		for i := range notices {
			if n := &notices[i]; n.Location.Size > 0 && s.scan.isSparse(n.Location.Index) {
				yield(Reference{Account: account, Number: n.Number, Location: n.Location})
			}
		}
	}
	return true
}

// lossCommand applies a command about lost messages. It returns false for another command, and below
// their level.
func (m *Machine) lossCommand(body *protocol.Reader, op command.Opcode, result *Result) bool {
	switch {
	case !m.DeclaresLosses():
		return false
	case op == command.OpLoseMessage:
		if s, seq, entry := m.namedStream(body, result), body.Uvarint(), body.Uvarint(); s != nil && !body.Failed() {
			s.lose(seq, entry)
		}
	case op == command.OpLoseNotice:
		if a, number := m.namedAccount(body), body.Uvarint(); !body.Failed() && number > 0 {
			a.loseNotice(number)
		}
	case op == command.OpClearLosses:
		if index := body.Uvarint(); !body.Failed() {
			m.losses.Clear(index)
			m.gaps.Clear(index)
			if m.CountsLosses() {
				m.cleared.Raise(min(index, m.index-1)) // nobody has seen the losses of this entry
			}
		}
	default:
		return false
	}
	return true
}

// lose removes a message if its bytes are still in that entry.
func (s *Stream) lose(seq, entry uint64) {
	r, ok := s.messages.Index().Get(seq)
	if !ok || r.Entry != entry {
		return
	}
	if s.messages.IsReplaced(seq, r.Subject) { // no reader could see it any more
		s.remove(seq, losscause.Replaced)
		return
	}
	outdated := ""
	if subjects := s.messages.Subjects(); subjects.Count(r.Subject) > 1 && s.messages.LastOfSubject(r.Subject) == seq {
		outdated = subjects.Name(r.Subject)
	}
	s.remove(seq, losscause.Corruption)
	if outdated != "" && s.holdsKeys() {
		s.messages.Outdate(outdated)
	}
	s.machine.losses.AddMessage(s.machine.index, s.account.name, s.Name(), seq, outdated)
}

// holdsKeys reports whether the last message of a subject is a current value, as in a key-value bucket.
func (s *Stream) holdsKeys() bool { return s.config.MaxMsgsPer > 0 || s.config.AllowMsgCounter }

// loseNotice removes a notice whose message cannot be built.
func (a *Account) loseNotice(number uint64) {
	if left := a.outbox.After(number - 1); len(left) > 0 && left[0].Number == number {
		a.machine.losses.AddCopy(a.machine.index, a.name, left[0].Stream, left[0].Seq)
		a.machine.outboxes.Settle(&a.outbox, number, number)
	}
}
