package machine

import (
	"cmp"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/losscause"
	"holdfast/internal/stan/stanmap"
	"holdfast/node/machine/internal/workbudget"
)

// A lower limit, another retention policy or a deleted consumer can make millions of messages
// superfluous. The machine removes them in steps, so that each entry takes a bounded time: some at
// once, and the others at the start of the following entries. NextExpiry asks for entries until the
// cleanup is done. Package workbudget has the bounds, and review.go the progress.

// needsCleanup reports whether the stream may have messages that must be removed.
func (s *Stream) needsCleanup() bool { return s.review.end > 0 || s.overTotals() }

// overTotals reports whether the stream exceeds MaxMsgs or MaxBytes and must discard its oldest
// message. Replaced messages do not count, because they are removed anyway. A channel keeps its newest.
func (s *Stream) overTotals() bool {
	msgs, bytes := s.messages.Visible()
	return s.config.Discard == server.DiscardOld &&
		(s.config.MaxMsgs > 0 && msgs > s.config.MaxMsgs || s.config.MaxBytes > 0 && bytes > s.config.MaxBytes && (msgs > 1 || s.config.Metadata[stanmap.ChannelKey] == ""))
}

// startReview requests a review of all messages from a sequence on, and begins it.
func (s *Stream) startReview(from uint64, unneeded bool) {
	s.reviewPart(from, s.messages.LastSeq()+1, unneeded)
}

// reviewPart is startReview for messages below end.
func (s *Stream) reviewPart(from, end uint64, unneeded bool) {
	s.review.request(from, end, unneeded)
	s.cleanUp()
}

// reviewAnew replaces the current review with one of all messages. The current one may be past
// messages of a subject that exceeds a newly lowered limit.
func (s *Stream) reviewAnew(unneeded bool) {
	unneeded = unneeded || s.review.unneeded || s.review.again.unneeded
	s.review = review{}
	s.startReview(s.messages.FirstSeq(), unneeded)
}

// cleanUp continues the stream's cleanup while the entry's budget lasts.
func (s *Stream) cleanUp() {
	r := &s.review
	if !r.unneeded { // otherwise unneeded messages go first, which may spare needed ones
		s.trim()
	}
	for r.next < r.end && s.machine.budget.Cleanup > 0 {
		seq, ok := s.messages.Index().Next(r.next)
		if !ok || seq >= r.end {
			r.next = r.end
			break
		}
		r.next = seq + 1
		s.look(seq)
	}
	if r.next >= r.end {
		s.messages.FinishRollups(s.movePurgedConsumers)
		if s.trim(); !s.overTotals() { // the limits come before another pass
			*r = review{pass: r.again}
		}
	}
	s.touch()
	s.updateBacklog()
}

// trim removes the oldest messages of a stream that has too many.
func (s *Stream) trim() {
	for s.overTotals() && s.machine.budget.Cleanup > 0 {
		s.evict(s.messages.FirstSeq(), s.totalsCause())
	}
}

// evict removes a message and charges it to the cleanup budget.
func (s *Stream) evict(seq uint64, cause losscause.Cause) {
	s.machine.budget.Cleanup -= workbudget.Remove + s.remove(seq, cause)
}

// removeCost returns the most work that removing one message can cost.
func (s *Stream) removeCost() int { return workbudget.Remove + len(s.consumers.all) }

// look inspects one message for the review, and removes it if necessary.
func (s *Stream) look(seq uint64) {
	id, _ := s.messages.Index().SubjectOf(seq)
	limit := s.config.MaxMsgsPer
	s.machine.budget.Cleanup -= workbudget.Look
	unneeded := func() bool {
		needed, work := s.consumers.needed(seq, id)
		s.machine.budget.Cleanup -= work
		return !needed
	}
	switch {
	case s.messages.IsReplaced(seq, id):
		s.purging = true
		s.evict(seq, losscause.Replaced)
		s.purging = false
	case limit > 0 && int64(s.messages.Subjects().Count(id)) > limit:
		s.evict(seq, s.perSubjectCause())
	case s.review.unneeded && s.config.Retention == server.InterestPolicy && unneeded(),
		s.review.unneeded && s.config.Retention == server.WorkQueuePolicy && s.machine.TracksIdentities() && s.resumedOver(seq, id) && unneeded():
		s.purging = true
		s.evict(seq, causeUnneeded)
		s.purging = false
	case s.messages.Chained():
		s.machine.budget.Cleanup -= workbudget.Link
		s.review.relink(&s.messages, seq, id)
	}
}

// updateBacklog adds the stream to Machine.backlog or removes it, as needsCleanup says.
func (s *Stream) updateBacklog() {
	m := s.machine
	at, listed := slices.BinarySearchFunc(m.backlog, s.incarnation, func(o *Stream, inc Incarnation) int {
		return cmp.Compare(o.incarnation, inc)
	})
	switch behind := s.needsCleanup() && !s.deleted; {
	case behind && !listed:
		m.backlog = slices.Insert(m.backlog, at, s)
	case !behind && listed:
		m.backlog = slices.Delete(m.backlog, at, at+1)
	}
}

// cleanUp continues the cleanups that earlier entries left. The streams share the budget. Each entry
// starts with another stream, because a single message can cost more than a share.
func (m *Machine) cleanUp() {
	m.backlog = slices.DeleteFunc(m.backlog, func(s *Stream) bool { return !s.needsCleanup() }) // NextExpiry has dropped these on some members
	if len(m.backlog) == 0 {
		return
	}
	first := int(m.index % uint64(len(m.backlog)))
	streams := slices.Concat(m.backlog[first:], m.backlog[:first])
	for left := len(streams); left > 0 && m.budget.Cleanup > 0; left-- {
		others := m.budget.Cleanup * (left - 1) / left
		m.budget.Cleanup -= others
		streams[len(streams)-left].cleanUp()
		m.budget.Cleanup += others
	}
}
