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
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/consumerloss"
	"holdfast/node/machine/internal/ledger"
	"holdfast/protocol"
)

// The rule: a message that a stream has refused without telling anybody (outcome.go), or removed before its worker was
// done, is counted. A message whose work was done is not. A consumer keeps its own counts while it exists
// (consumer_loss.go). The stream's ledger has all others, from level 7 on.

// Refusals counts the messages that a leader has refused before they reached the log.
type Refusals = command.Refusals

// Ledger has the open losses of a stream that none of its present consumers has.
type Ledger struct {
	// Refused has the refused messages whose senders were not told; at level 7 it has all. A range covers the stream's
	// last sequences at the times of the refusals.
	Refused []ConsumerLoss
	// Refusing has the refusals that have reached their publishers, and still go on. They have no ranges. They end
	// when the stream takes a message, or after a minute without another one. A member forgets them at a restart.
	Refusing []ConsumerLoss
	// Schedules has the schedules that were removed before they had fired for the last time.
	Schedules []ConsumerLoss
	// Unclaimed has the removed messages for which no worker existed. Those that count as delivered were dead
	// letters, and the others were the jobs of a work queue, or have a cause that says what they were.
	Unclaimed []ConsumerLoss
	// Former has the losses of removed consumers by name. Those of the oldest ones are summed up under the name "".
	Former map[string][]ConsumerLoss
}

// KeepsLedgers reports whether the cluster's level lets streams keep a Ledger.
func (m *Machine) KeepsLedgers() bool { return m.Level() >= feature.Ledgers }

// Ledger returns a copy of the stream's ledger at the timestamp now. Its losses end as those of Consumer.Losses do.
func (s *Stream) Ledger(now int64) (open Ledger) {
	at := s.machine.momentAt(now).Declaring(s.intended)
	open.Refusing = s.pushback.Lasting(at)
	if s.ledger == nil {
		return open
	}
	open.Refused = s.ledger.Refused.Open(at)
	open.Schedules = s.ledger.Schedules.Open(at)
	open.Unclaimed = s.ledger.Unclaimed.Open(at)
	for i := range open.Unclaimed {
		l := &open.Unclaimed[i]
		isRecent := now-l.Latest < consumerloss.Lifetime // intended losses can keep the count open for longer
		l.Unwanted = l.Cause == losscause.NoInterest && isRecent && s.expectsInterest()
	}
	open.Former = map[string][]ConsumerLoss{}
	for _, f := range slices.Concat(s.ledger.Former, []ledger.Former{{Losses: s.ledger.Folded}}) {
		if losses := f.Losses.Open(at.Declaring(f.Declared)); len(losses) > 0 {
			open.Former[f.Name] = losses
		}
	}
	return open
}

// expectsInterest reports whether each message is meant to find a consumer. Clients create interest streams for consumers
// that come and go, so that holds only for a declared stream.
func (s *Stream) expectsInterest() bool {
	isDeclared := s.machine.Declared(ObjectName{Account: s.account.name, Stream: s.config.Name}) != 0
	return isDeclared && !losscause.Intends(s.config.Metadata, losscause.NoInterest.String())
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
	return slices.Concat(open.Refused, open.Schedules, open.Unclaimed, open.Former[""])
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

// HasLetters reports whether the stream has dead letters that consumers have stored in it.
func (s *Stream) HasLetters() bool { return s.ledger != nil && s.ledger.Letters.Count() > 0 }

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

// ledgerMoment returns the present moment for a change of the stream's ledger.
func (s *Stream) ledgerMoment() consumerloss.Moment {
	return s.machine.momentAt(s.machine.now).Declaring(s.machine.replicatedCauses(s.intended))
}

// replicatedCauses returns the declared causes, as far as they may affect the replicated state. Below level
// 8 they only change how a member shows the losses.
func (m *Machine) replicatedCauses(declared losscause.Set) losscause.Set {
	if !m.KnowsSenders() {
		return 0
	}
	return declared
}

// countDiscarded counts a message that an interest stream has acknowledged, and not kept.
func (s *Stream) countDiscarded(seq uint64, isSchedule bool) {
	switch {
	case isSchedule:
		s.loseSchedule(seq, causeUnneeded)
	case s.machine.KnowsSenders():
		s.editLedger().Unclaimed.Add(s.ledgerMoment(), losscause.NoInterest, consumerloss.Messages{Range: consumerloss.One(seq)})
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

// forgetLetter follows the removal of a message, and reports whether it was a dead letter.
func (s *Stream) forgetLetter(seq uint64) bool {
	if s.ledger == nil || !s.ledger.Letters.Remove(seq) {
		return false
	}
	s.editLedger()
	return true
}

// accountsFor reports whether a consumer that wants the subject of a removed message has done its work, or counts it.
// It must be called before Consumer.gone.
func (c *Consumer) accountsFor(r consumerloss.Removal, isLetter bool) bool {
	if !c.isLedgerWorker() {
		return false
	}
	if !isLetter || !c.stream.machine.KnowsSenders() {
		return true
	}
	isOpen := !c.position.Reached(r.Seq) || c.position.Unacked.At(r.Seq) != nil || c.letterWaits(r.Seq)
	return isOpen || !c.startsAfter(r)
}

// startsAfter reports whether the deliver policy may have let the consumer skip a message.
func (c *Consumer) startsAfter(r consumerloss.Removal) bool {
	switch policy := c.config.DeliverPolicy; {
	case policy == server.DeliverAll:
		return false
	case policy == server.DeliverByStartSequence:
		return r.Seq < c.config.OptStartSeq
	case policy == server.DeliverByStartTime && c.config.OptStartTime != nil:
		return r.Timestamp < c.created && c.stream.messages.Time(r.Timestamp).Before(*c.config.OptStartTime)
	}
	return r.Timestamp < c.created
}

// countUnclaimed follows the removal of a message. Claimed says that a worker accounts for
// it. Without a worker, only a dead letter and a job of a work queue were waiting for somebody.
func (s *Stream) countUnclaimed(r consumerloss.Removal, isLetter, claimed bool) {
	lost := consumerloss.Messages{Range: consumerloss.One(r.Seq)}
	if isLetter {
		lost.Delivered = 1
	}
	if isLetter && r.Cause == losscause.Replaced && s.config.MaxMsgsPer > 0 { // a letter is no newer value of another
		r.Cause = losscause.MaxPerSubject
	}
	isJob := s.config.Retention == server.WorkQueuePolicy
	doneOrCounted := r.Cause == causeUnneeded || !r.Cause.Intended()
	if isJob && doneOrCounted && s.ledger != nil && s.ledger.RevokeFormer(r.Seq) {
		s.editLedger()
	}
	waited := isLetter || isJob
	if waited && !claimed && !r.Cause.Intended() && s.keepsLedger() {
		s.editLedger().Unclaimed.Add(s.ledgerMoment(), r.Cause, lost)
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
	if c.leavesLosses() && len(c.losses.Open(c.lossMoment())) > 0 {
		former := ledger.Former{Name: c.name, Losses: c.losses, Declared: m.replicatedCauses(c.intended)}
		c.stream.editLedger().Keep(c.stream.ledgerMoment(), former)
	}
}

// inheritLosses gives a new consumer the losses of the former one with its name. The messages that the former one has
// left behind are no loss if the new one gets them. It reports whether there were any losses.
func (c *Consumer) inheritLosses() (inherited bool) {
	s := c.stream
	if s.ledger == nil || !c.leavesLosses() {
		return false
	}
	c.losses = s.editLedger().Take(c.name)
	inherited = !c.losses.IsZero()
	c.revokeRedelivered(0)
	for _, l := range c.losses.Open(c.lossMoment()) {
		missesSome := func(r consumerloss.Range) bool { return !c.position.WillDeliver(r) }
		leftBehind := l.Cause == losscause.Inactive || l.Cause == losscause.ConsumerDeleted
		if leftBehind && !slices.ContainsFunc(l.Ranges, missesSome) {
			c.losses.Drop(l.Cause)
		}
	}
	return inherited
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
		m.countRefusals(body, result)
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
	case !m.KnowsSenders():
		return false
	case op == command.OpSentBy:
		m.senders = readSenders(body)
	case op == command.OpNoteWaitingWorker:
		if c := m.namedConsumer(body, result); c != nil {
			c.workerWaitedAt = m.now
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
		c.countLoss(losscause.Inactive, c.position.Open())
	}
	s.machine.deleteConsumer(c)
}

// removeByRequest deletes a consumer. An interest stream then drops its open messages. Some clients send that request
// when a subscription ends, so the ledger lists these messages. The waiting letters get no copy any more. A work queue
// keeps them for the next consumer, and counts those that it removes.
func (c *Consumer) removeByRequest() {
	s := c.stream
	switch {
	case !s.machine.KnowsSenders() || !c.leavesLosses():
	case s.config.Retention == server.InterestPolicy:
		c.countLoss(losscause.ConsumerDeleted, c.position.Open())
	case s.config.Retention == server.LimitsPolicy:
		c.abandonLetters()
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
