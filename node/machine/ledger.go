package machine

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/consumerloss"
	"holdfast/node/machine/internal/ledger"
	"holdfast/protocol"
)

// The rule: a message that a stream has refused, or removed before its worker was done, is counted, and a message
// whose work was done is not. A consumer keeps its own counts while it exists (consumer_loss.go). The stream's ledger
// has all others, from level 7 on.

// Refusals counts the messages that a leader has refused before they reached the log.
type Refusals = command.Refusals

// Ledger has the open losses of a stream that none of its present consumers has.
type Ledger struct {
	// Refused has the refused messages. A range covers the stream's last sequences at the times of the refusals.
	Refused []ConsumerLoss
	// Unclaimed has the removed messages for which no worker existed. Those that count as delivered were dead
	// letters, and the others were the jobs of a work queue.
	Unclaimed []ConsumerLoss
	// Former has the losses of removed consumers by name. Those of the oldest ones are summed up under the name "".
	Former map[string][]ConsumerLoss
}

// KeepsLedgers reports whether the cluster's level lets streams keep a Ledger.
func (m *Machine) KeepsLedgers() bool { return m.Level() >= feature.Ledgers }

// Ledger returns a copy of the stream's ledger at the timestamp now. Its losses end as those of Consumer.Losses do.
func (s *Stream) Ledger(now int64) (open Ledger) {
	if s.ledger == nil {
		return open
	}
	at := s.machine.momentAt(now)
	open = Ledger{Refused: s.ledger.Refused.Open(at), Unclaimed: s.ledger.Unclaimed.Open(at), Former: map[string][]ConsumerLoss{}}
	for _, f := range slices.Concat(s.ledger.Former, []ledger.Former{{Losses: s.ledger.Folded}}) {
		if losses := f.Losses.Open(at); len(losses) > 0 {
			open.Former[f.Name] = losses
		}
	}
	return open
}

// WouldClear reports whether a Batch.ClearLossesOf with these arguments clears a loss.
func (s *Stream) WouldClear(consumer string, index uint64) bool {
	return slices.ContainsFunc(s.LossesOf(consumer, s.machine.timestamp), func(l ConsumerLoss) bool { return l.Index <= index })
}

// LossesOf returns the losses of a present or former consumer. The name "" stands for all other losses and the refusals.
func (s *Stream) LossesOf(consumer string, now int64) []ConsumerLoss {
	if c := s.Consumer(consumer); c != nil {
		return c.Losses(now)
	}
	open := s.Ledger(now)
	if consumer != "" {
		return open.Former[consumer]
	}
	return slices.Concat(open.Refused, open.Unclaimed, open.Former[""])
}

// StoredLetters returns how many dead letters of the consumer still exist in their stream. The stream does not know
// the origin of a letter from before level 7 or from a stream's backup. Such a letter counts for each consumer that
// may have stored it.
func (c *Consumer) StoredLetters() uint64 {
	letters := c.DeadLetters()
	if letters.Subject == "" {
		return 0
	}
	target := c.stream.account.Match([]byte(letters.Subject))
	if target == nil {
		return 0
	}
	known := &ledger.Letters{}
	if target.ledger != nil {
		known = &target.ledger.Letters
	}
	unknown := target.messages.Count() - known.WithOrigin()
	if target.config.SubjectTransform == nil {
		unknown = 0
		for _, stored := range target.Subjects(letters.Subject) {
			unknown += stored.Messages - known.OfSubject(stored.Subject)
		}
	}
	own := known.OfConsumer(c.stream.Name(), c.name)
	return max(own, min(own+unknown, letters.Stored))
}

// OrphanedLetters yields the names of the stream and of each removed consumer whose dead letters this stream has, with
// their number. They have no order.
func (s *Stream) OrphanedLetters() iter.Seq2[[2]string, uint64] {
	return func(yield func([2]string, uint64) bool) {
		if s.ledger == nil {
			return
		}
		for from, count := range s.ledger.Letters.Consumers {
			if s.account.Consumer(from.Stream, from.Consumer) == nil && !yield([2]string{from.Stream, from.Consumer}, count) {
				return
			}
		}
	}
}

// keepsLedger reports whether the stream counts in its ledger now.
func (s *Stream) keepsLedger() bool { return s.machine.KeepsLedgers() && !s.copying() }

// editLedger returns the ledger for a change.
func (s *Stream) editLedger() *ledger.Ledger {
	if s.ledger == nil {
		s.ledger = &ledger.Ledger{}
	}
	s.touch()
	s.changed.ledger = true
	return s.ledger
}

// countRefusal counts a client's publish that has failed, unless only its own condition has.
func (s *Stream) countRefusal(err *server.ApiError) {
	if cause, refused := s.admission.CauseOf(err); refused {
		s.countRefusals(cause, 1)
	}
}

func (s *Stream) countRefusals(cause consumerloss.Cause, count uint64) {
	if count > 0 && s.keepsLedger() {
		after := consumerloss.Range{First: s.LastSeq(), Last: s.LastSeq(), Count: count}
		s.editLedger().Refused.Add(s.machine.momentAt(s.machine.now), cause, consumerloss.Messages{Range: after})
	}
}

// noteLetter records the origin of the dead letter that the stream has just stored, unless a limit has removed it at once.
func (s *Stream) noteLetter(seq uint64, from *Consumer) {
	id, live := s.messages.Index().SubjectOf(seq)
	if live && s.machine.KeepsLedgers() {
		s.editLedger().Letters.Add(seq, ledger.Origin{Stream: from.stream.Name(), Consumer: from.name, Subject: s.messages.Subjects().Name(id)})
	}
}

// adoptLetters notes the dead letters from before the level of ledgers, so that their loss counts. Nobody has recorded
// their sequences. They are taken to be the newest messages of their subject, up to the number that consumers have stored.
func (m *Machine) adoptLetters() {
	type place struct {
		stream  *Stream
		subject string
	}
	stored := map[place]uint64{}
	for _, c := range m.consumers { // the order has no effect, here and below
		if letters := c.DeadLetters(); letters.Stored > 0 {
			stored[place{c.stream.account.Match([]byte(letters.Subject)), letters.Subject}] += letters.Stored
		}
	}
	adopted := map[*Stream][]uint64{}
	for at, most := range stored {
		if at.stream == nil {
			continue
		}
		var seqs []uint64
		for seq, found := at.stream.messages.NextMatching(0, at.subject); found; seq, found = at.stream.messages.NextMatching(seq+1, at.subject) {
			seqs = append(seqs, seq)
			if uint64(len(seqs)) > most {
				seqs = seqs[1:]
			}
		}
		adopted[at.stream] = append(adopted[at.stream], seqs...)
	}
	byAge := func(a, b *Stream) int { return cmp.Compare(a.incarnation, b.incarnation) }
	for _, s := range slices.SortedFunc(maps.Keys(adopted), byAge) {
		slices.Sort(adopted[s])
		for _, seq := range slices.Compact(adopted[s]) {
			s.editLedger().Letters.Add(seq, ledger.Origin{})
		}
	}
}

// countUnclaimed follows the removal of a message. Claimed says that a worker wants its subject, and so accounts for
// it. Without a worker, only a dead letter and a job of a work queue were waiting for somebody.
func (s *Stream) countUnclaimed(r consumerloss.Removal, claimed bool) {
	lost := consumerloss.Messages{Range: consumerloss.One(r.Seq)}
	isLetter := s.ledger != nil && s.ledger.Letters.Remove(r.Seq)
	if isLetter {
		s.editLedger()
		lost.Delivered = 1
	}
	if isLetter && r.Cause == consumerloss.Replaced && s.config.MaxMsgsPer > 0 { // a letter is no newer value of another
		r.Cause = consumerloss.MaxPerSubject
	}
	isJob := s.config.Retention == server.WorkQueuePolicy
	doneOrCounted := r.Cause == causeUnneeded || !r.Cause.Intended()
	if isJob && doneOrCounted && s.ledger != nil && s.ledger.RevokeFormer(r.Seq) {
		s.editLedger()
	}
	waited := isLetter || isJob
	if waited && !claimed && !r.Cause.Intended() && s.keepsLedger() {
		s.editLedger().Unclaimed.Add(s.machine.momentAt(s.machine.now), r.Cause, lost)
	}
}

// forgetLetters follows the removal of all messages at once.
func (s *Stream) forgetLetters() {
	if s.ledger != nil {
		s.editLedger().Letters = ledger.Letters{}
	}
}

// leavesLosses reports whether the stream keeps the consumer's losses after its removal. A copy has gaps instead.
func (c *Consumer) leavesLosses() bool {
	return c.stream.keepsLedger() && c.isLedgerWorker() && !c.feedsStream() && !c.Direct()
}

// bequeathLosses hands the losses of a consumer that is removed to its stream.
func (c *Consumer) bequeathLosses() {
	m := c.stream.machine
	if c.leavesLosses() && len(c.Losses(m.now)) > 0 {
		c.stream.editLedger().Keep(m.momentAt(m.now), c.name, c.losses)
	}
}

// inheritLosses gives a new consumer the losses of the former one with its name. The messages that the former one has
// left behind are no loss if the new one gets them.
func (c *Consumer) inheritLosses() {
	s := c.stream
	if s.ledger == nil || !c.leavesLosses() {
		return
	}
	c.losses = s.editLedger().Take(c.name)
	c.revokeRedelivered(0)
	for _, l := range c.Losses(s.machine.now) {
		missesSome := func(r consumerloss.Range) bool { return !c.position.WillDeliver(r) }
		if l.Cause == consumerloss.Inactive && !slices.ContainsFunc(l.Ranges, missesSome) {
			c.losses.Drop(l.Cause)
		}
	}
}

// ledgerCommand applies a command about ledgers. It returns false for another command, and below their level.
func (m *Machine) ledgerCommand(body *protocol.Reader, op command.Opcode, result *Result) bool {
	switch {
	case !m.KeepsLedgers():
		return false
	case op == command.OpRemoveInactive:
		if c := m.namedConsumer(body, result); c != nil {
			c.removeInactive()
		}
	case op == command.OpCountRefusals:
		s, counts := m.namedStream(body, result), Refusals{NoSpace: body.Uvarint(), NoMemory: body.Uvarint(), Overload: body.Uvarint(), Rights: body.Uvarint()}
		if s != nil && !body.Failed() {
			s.countRefusals(consumerloss.NoSpace, counts.NoSpace)
			s.countRefusals(consumerloss.NoMemory, counts.NoMemory)
			s.countRefusals(consumerloss.Overload, counts.Overload)
			s.countRefusals(consumerloss.Rights, counts.Rights)
		}
	case op == command.OpClearLossesOf:
		s, index, name := m.namedStream(body, result), body.Uvarint(), string(body.Bytes(body.Uvarint()))
		if s != nil && !body.Failed() {
			s.clearLossesOf(name, min(index, m.index-1)) // nobody has seen the losses of this entry
		}
	case op == command.OpNoteSmallPull:
		c, maxBytes := m.namedConsumer(body, result), body.Uvarint()
		if c != nil && !body.Failed() {
			c.smallPull = &smallPull{maxBytes: maxBytes, at: m.now, nextSeq: c.NextSeq()}
		}
	default:
		return false
	}
	return true
}

// removeInactive deletes a consumer that nobody has asked to delete. Without acks it has promised no work, so its
// messages count only if they go with it. A work queue keeps the jobs for any other consumer, and counts those that it removes.
func (c *Consumer) removeInactive() {
	s := c.stream
	promised := c.config.AckPolicy != server.AckNone || s.config.Retention == server.InterestPolicy
	if c.leavesLosses() && promised && s.config.Retention != server.WorkQueuePolicy {
		c.countLoss(consumerloss.Inactive, c.position.Open())
	}
	s.machine.deleteConsumer(c)
}

func (s *Stream) clearLossesOf(consumer string, index uint64) {
	if c := s.Consumer(consumer); c != nil {
		c.losses.Clear(index)
		c.touchCount()
	}
	if s.ledger != nil {
		s.editLedger().Clear(consumer, index)
	}
}

// restoreLedgers decodes the sorted pairs of the kind KeyLedger.
func (m *Machine) restoreLedgers(pairs []protocol.Pair) error {
	for len(pairs) > 0 {
		p, parts := checkpoint.JoinParts(pairs)
		pairs = pairs[1+parts:]
		s := m.byID[Incarnation(binary.BigEndian.Uint64(p.Key[1:]))]
		if s == nil || s.ledger != nil {
			return fmt.Errorf("restore key %x: %w", p.Key, protocol.ErrMalformed)
		}
		in := protocol.Reader{Rest: p.Value}
		s.ledger, s.changed.ledgerSaved, s.changed.ledgerParts = &ledger.Ledger{}, true, parts
		s.ledger.Restore(&in)
		if err := in.Done("ledger"); err != nil {
			return fmt.Errorf("restore key %x: %w", p.Key, err)
		}
	}
	return nil
}
