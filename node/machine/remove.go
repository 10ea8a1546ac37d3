package machine

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/consumerloss"
	"holdfast/node/machine/internal/mqtt"
	"holdfast/node/machine/internal/validate"
	"holdfast/node/machine/internal/wildcard"
)

// remove removes a live message, and tells the consumers. It returns the number of consumers that
// want messages of its subject. From feature.RepeatedLists on, it adds the cost of the MQTT lists.
func (s *Stream) remove(seq uint64, cause losscause.Cause) (work int) {
	r, claimed := consumerloss.Removal{Seq: seq, Cause: cause}, false
	registry := s.countingRegistry()
	mayBeSchedule := s.schedules.Len() > 0 && s.machine.KnowsSenders()
	hasMQTT := s.machine.mqtt.Len() > 0
	if hasMQTT || len(s.consumers.all) > 0 || len(s.watches) > 0 || registry != nil || mayBeSchedule {
		r = s.describeRemoval(seq, cause)
	}
	if cause == losscause.MaxMsgs || cause == losscause.MaxBytes {
		s.displaced = s.messages.LogTime(seq)
	}
	id, subject, released := s.messages.Remove(seq)
	if registry != nil {
		s.machine.channelRemovals.Add(registry, s.incarnation, subject, r)
	}
	if hasMQTT && s.machine.Level() >= feature.RepeatedLists {
		work = s.machine.mqtt.RemovalCost(s.incarnation)
	}
	if hasMQTT {
		s.machine.mqtt.Removed(s.account.name, mqtt.Place{Stream: s.incarnation, Seq: seq}, subject, r.Cause)
	}
	s.touch()
	s.tellWatches(r, subject)
	isLetter := s.forgetLetter(seq)
	if s.endRemovedSchedule(r, id) && s.machine.KnowsSenders() {
		claimed = true // it was no job
	}
	firstEvent := len(s.machine.out.Events)
	for c := range s.consumers.concerned(subject) {
		if c.position.Wants(id) {
			work++
			claimed = claimed || c.accountsFor(r, isLetter)
			if isLetter {
				c.endNewcomer() // the loss of a letter always counts
			}
		}
		c.gone(r, id, subject)
	}
	s.countUnclaimed(r, isLetter, claimed)
	if events := s.machine.out.Events[firstEvent:]; len(events) > 1 {
		slices.SortFunc(events, func(a, b Event) int { return compareConsumers(a.Consumer, b.Consumer) })
	}
	if released {
		for c := range s.consumers.watching(subject) {
			c.position.Matches().Remove(id)
		}
	}
	if s.cursors != nil {
		s.cursors.removed(seq, id, subject, released)
	}
	return work
}

// clear removes all messages at once, and raises the next sequence to at least next. The caller must
// advance the consumers.
func (s *Stream) clear(next uint64, cause losscause.Cause) {
	s.loseAll(cause)
	s.forgetLetters()
	s.messages.Clear(next)
	s.machine.mqtt.Cleared(s.account.name, s.incarnation, cause)
	s.loseSchedules(cause)
	for _, c := range s.consumers.all {
		c.loseLetters()
		c.position.ForgetMessages()
		c.touch()
	}
	if s.cursors != nil {
		s.cursors.cleared()
	}
	s.touch()
}

// enforceLimits removes the oldest messages that exceed the limits, after a message of that subject
// was stored.
func (s *Stream) enforceLimits(subject []byte) {
	if limit := s.config.MaxMsgsPer; limit > 0 {
		for n := 0; ; n++ {
			id, ok := s.messages.Subjects().Lookup(subject)
			if !ok || int64(s.messages.Subjects().Count(id)) <= limit {
				break
			}
			if !s.evictForPublish(s.messages.FirstOfSubject(id), s.perSubjectCause(), n) { // the current review removes the others
				s.review.end = s.messages.LastSeq() + 1
				break
			}
		}
	}
	for n := 0; s.overTotals(); n++ {
		if !s.evictForPublish(s.messages.FirstSeq(), s.totalsCause(), n) {
			s.updateBacklog()
			break
		}
	}
}

// evictForPublish removes a message for a publish that has already displaced n. It reports false if
// the entry's budget is used up. Two may always go, so that a stream over its limits does not grow.
func (s *Stream) evictForPublish(seq uint64, cause losscause.Cause, n int) bool {
	switch {
	case n < 2:
		s.remove(seq, cause)
	case s.machine.budget.Cleanup <= 0:
		return false
	default:
		s.evict(seq, cause)
	}
	return true
}

// deleteMessage applies a delete command, with the same errors as the NATS server.
func (s *Stream) deleteMessage(seq uint64, erase bool, result *Result) *server.ApiError {
	switch {
	case s.config.Sealed:
		return server.NewJSStreamSealedError()
	case s.config.DenyDelete:
		return server.NewJSStreamMsgDeleteFailedError(errors.New("message delete not permitted"))
	}
	stored, ok := s.Message(seq)
	if !ok {
		return s.missing(seq)
	}
	result.Seq = seq
	s.remove(seq, losscause.Delete)
	if m := s.machine; erase && m.Level() >= feature.Erasures {
		m.erasures.Add(stored.Index, m.isLive(stored.Index) || stored.Index == m.index) // the entry may get more messages
	}
	return nil
}

// missing returns the error for deleting a message that does not exist. The NATS server's file store
// reports a failure if the sequence is outside the stream's range.
func (s *Stream) missing(seq uint64) *server.ApiError {
	switch {
	case s.config.Storage == server.MemoryStorage:
	case seq > s.messages.LastSeq():
		return server.NewJSStreamMsgDeleteFailedError(server.ErrStoreEOF)
	case seq < s.messages.FirstSeq() || seq == 0:
		return server.NewJSStreamMsgDeleteFailedError(server.ErrStoreMsgNotFound)
	}
	return server.NewJSSequenceNotFoundError(seq)
}

// purge applies a command that purges at most limit messages.
func (s *Stream) purge(limit uint64, encoded []byte, result *Result) *server.ApiError {
	var request server.JSApiStreamPurgeRequest
	if err := command.DecodeJSON(encoded, &request); err != nil {
		return server.NewJSInvalidJSONError(err)
	}
	if err := validate.Purge(s.config, &request); err != nil {
		return err
	}
	result.Last = s.messages.LastSeq()
	// While a rollup is unfinished, replaced messages could be among those that the purge keeps.
	if result.Unmet = request.Keep > 0 && s.messages.ReplacedSubjects() > 0; result.Unmet {
		return nil
	}
	result.Seq = s.purgeMatching(request.Subject, request.Sequence, request.Keep, limit, losscause.Purge)
	below := mqtt.Place{Stream: s.incarnation, Seq: cmp.Or(request.Sequence, math.MaxUint64)}
	s.account.MQTT().AnnouncePurge(below, cmp.Or(request.Subject, wildcard.AnyTail))
	return nil
}

// purgeMatching removes the messages that match the filter and lie below the sequence before, except
// the last keep (PurgeEx of the NATS server's stores). An empty filter matches all, and before 0 is no
// bound. Unless it empties the stream, it removes at most limit messages. It returns their number.
func (s *Stream) purgeMatching(filter string, before, keep, limit uint64, cause losscause.Cause) uint64 {
	if before == 1 || before == 0 && s.messages.LastSeq() == 0 { // no message is below the bound
		return 0
	}
	all := filter == "" || filter == wildcard.AnyTail
	removed := s.messages.Count()
	if all && keep == 0 && (before == 0 || before > s.messages.LastSeq()) {
		s.clear(before, cause)
	} else {
		s.purging = true
		removed = s.messages.Purge(filter, all, before, keep, limit, func(seq uint64) { s.remove(seq, cause) })
		s.purging = false
	}
	s.messages.ForgetSearches()
	s.movePurgedConsumers(filter)
	return removed
}

// movePurgedConsumers advances the consumers over the messages that a purge removed
// (stream.purgeLocked and consumer.purge of the NATS server).
func (s *Stream) movePurgedConsumers(filter string) {
	if filter == "" {
		for _, c := range s.consumers.all {
			c.skipTo(s.messages.FirstSeq())
		}
		if s.cursors != nil {
			s.cursors.purged(s.messages.FirstSeq())
		}
		return
	}
	firstLeft, ok := s.messages.NextMatching(s.messages.FirstSeq(), filter)
	if !ok {
		firstLeft = s.messages.LastSeq() + 1
	}
	if wildcard.IsLiteral(filter) {
		s.consumers.skipPurgedSubject(filter, s.messages.FirstSeq(), firstLeft)
		return
	}
	for _, c := range s.consumers.all {
		within, touches := len(c.position.Filters()) > 0, false
		for _, f := range c.position.Filters() {
			covered := wildcard.Covers(filter, f)
			within, touches = within && covered, touches || covered
		}
		switch {
		case within:
			c.skipTo(firstLeft)
		case touches || wildcard.CoversAny(c.position.Filters(), filter):
			c.skipTo(s.messages.FirstSeq())
		}
	}
}
