package machine

import (
	"errors"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// remove takes a live message out of the stream, and returns how many consumers want
// messages of its subject.
func (s *Stream) remove(seq uint64) (wanted int) {
	b := s.index.locate(seq)
	i := int(seq - b.first)
	r := b.at(i)
	s.touchBlock(b)
	b.kill(i)
	sub := &s.subjects.list[r.subject]
	s.machine.entries.remove(r.entry, 1, messageSize(len(sub.name), r.content))
	s.msgs--
	size := s.size(len(sub.name), r.content)
	s.addBytes(-size)
	if gone := s.replacedWith(seq, r.subject); gone != nil {
		s.hide(gone, -1, -int64(size))
	}
	if sub.removed(seq, size); !sub.lastExact {
		s.subjects.lastless.add(r.subject)
	}
	if len(s.schedules) > 0 && s.schedules[r.subject].seq == seq {
		s.unschedule(r.subject)
	}
	if sub.first == seq+1 && !sub.firstExact && sub.count > 0 && s.chained() { // it was the oldest
		s.follow(sub, b, i)
	}
	told := len(s.machine.out.Events)
	for c := range s.concerned(sub.name) {
		if c.wants(r.subject) {
			wanted++
		}
		c.gone(seq, r.subject)
	}
	slices.SortFunc(s.machine.out.Events[told:], func(a, b Event) int { return compareConsumers(a.Consumer, b.Consumer) })
	if sub.count == 0 {
		s.releaseSubject(r.subject)
	}
	if b.live == 0 {
		s.dropBlock(b)
	}
	if seq == s.first {
		s.moveFirst(seq + 1)
	}
	return wanted
}

// moveFirst finds the first live message at or after seq.
func (s *Stream) moveFirst(seq uint64) {
	if s.msgs == 0 {
		s.first = s.last + 1
		return
	}
	s.first, _ = s.index.next(seq)
}

func (s *Stream) releaseSubject(id uint32) {
	for c := range s.watching(s.subjects.list[id].name) {
		c.matches.remove(id)
	}
	s.preserveNames(id)
	s.subjects.release(id)
}

func (s *Stream) dropBlock(b *block) {
	s.index.drop(b)
	s.ttls.drop(b)
	s.forgetBlock(b)
}

// clear removes all messages at once. The next sequence becomes at least next.
// The caller sets the consumers right.
func (s *Stream) clear(next uint64) {
	s.preserveAll()
	for _, b := range s.index.blocks {
		if b.rows == nil {
			s.machine.graves = append(s.machine.graves, grave{b, s.subjects.list})
		} else {
			s.machine.uncount(b, s.subjects.list) // its rows will be used again
		}
		b.live = 0
		s.forgetBlock(b)
	}
	s.index.blocks, s.index.hint, s.index.blockBytes = nil, 0, 0
	s.forgetNames()
	s.forgetSchedules()
	s.subjects, s.ttls, s.rolled, s.hidden = subjectTable{}, nil, nil, replaced{}
	s.msgs = 0
	s.addBytes(-s.bytes)
	s.last = max(s.last+1, next) - 1
	s.first = s.last + 1
	for _, c := range s.consumers {
		c.forgetMessages()
	}
	s.touch()
}

// enforceLimits removes the oldest messages that the limits leave no room for,
// after a message of that subject was stored.
func (s *Stream) enforceLimits(subject []byte) {
	if limit := s.config.MaxMsgsPer; limit > 0 {
		for n := 0; ; n++ {
			id, ok := s.subjects.lookup(subject)
			if !ok || int64(s.subjects.list[id].count) <= limit {
				break
			}
			if !s.makeWay(s.firstSeq(id), n) { // the others are for the review, which is under way
				s.review.end = s.last + 1
				break
			}
		}
	}
	for n := 0; s.overTotals(); n++ {
		if !s.makeWay(s.first, n) {
			s.listBehind()
			break
		}
	}
}

// makeWay removes a message for the one that was stored, after n others, and reports
// whether the entry has work left for it. Two may always go, so that a stream that is over
// its limits does not grow.
func (s *Stream) makeWay(seq uint64, n int) bool {
	switch {
	case n < 2:
		s.remove(seq)
	case s.machine.work <= 0:
		return false
	default:
		s.evict(seq)
	}
	return true
}

// deleteMessage applies a delete command. It is answered as the NATS server
// answers it.
func (s *Stream) deleteMessage(seq uint64, result *Result) {
	switch {
	case s.config.Sealed:
		result.Err = server.NewJSStreamSealedError()
	case s.config.DenyDelete:
		result.Err = server.NewJSStreamMsgDeleteFailedError(errors.New("message delete not permitted"))
	default:
		if _, ok := s.Message(seq); !ok {
			result.Err = s.missing(seq)
			return
		}
		result.Seq = seq
		s.remove(seq)
	}
}

// missing says that there is no message to delete. Where its file store looks
// in vain for the place, the NATS server calls it a failure.
func (s *Stream) missing(seq uint64) *server.ApiError {
	switch {
	case s.config.Storage == server.MemoryStorage:
	case seq > s.last:
		return server.NewJSStreamMsgDeleteFailedError(server.ErrStoreEOF)
	case seq < s.first || seq == 0:
		return server.NewJSStreamMsgDeleteFailedError(server.ErrStoreMsgNotFound)
	}
	return server.NewJSSequenceNotFoundError(seq)
}

// purge applies a command that purges at most so many messages.
func (s *Stream) purge(limit uint64, encoded []byte, result *Result) {
	var request server.JSApiStreamPurgeRequest
	if err := decodeJSON(encoded, &request); err != nil {
		result.Err = server.NewJSInvalidJSONError(err)
		return
	}
	if result.Err = s.mayPurge(&request); result.Err != nil {
		return
	}
	result.Last = s.last
	if result.Unmet = s.mayKeepWrong(&request); result.Unmet {
		return
	}
	result.Seq = s.purgeMatching(request.Subject, request.Sequence, request.Keep, limit)
}

func (s *Stream) mayPurge(request *server.JSApiStreamPurgeRequest) *server.ApiError {
	switch {
	case s.config.Sealed:
		return server.NewJSStreamSealedError()
	case s.config.DenyPurge:
		return server.NewJSStreamPurgeFailedError(errors.New("stream purge not permitted"))
	case request.Sequence > maxSequence:
		return server.NewJSBadRequestError()
	}
	return nil
}

// purgeMatching removes the messages that match the filter (empty: all), up to
// but not including sequence before (0: no bound), except the last keep ones
// (PurgeEx of the NATS server's stores). When not all go it removes at most limit of
// them. It returns how many were removed.
func (s *Stream) purgeMatching(filter string, before, keep, limit uint64) uint64 {
	if before == 1 || before == 0 && s.last == 0 { // all up to the first: nothing
		return 0
	}
	all := filter == "" || filter == anyTail
	removed := s.msgs
	if all && keep == 0 && (before == 0 || before > s.last) {
		s.clear(before)
	} else {
		s.purging = true
		removed = s.removeMatching(filter, all, before, keep, limit)
		s.purging = false
	}
	s.found = search{} // less is left to look at
	s.movePurgedConsumers(filter)
	return removed
}

func (s *Stream) removeMatching(filter string, all bool, before, keep, limit uint64) uint64 {
	var ids *idSet
	id, known := s.subjects.named(filter)
	total, seq := s.msgs, s.first
	switch {
	case all:
	case known:
		total = uint64(s.subjects.list[id].count)
	default:
		ids = s.matching([]string{filter})
		total = s.countIn(ids)
		seq, _ = s.subjects.span(ids)
	}
	if keep >= total {
		return 0
	}
	end, most := s.last+1, min(total-keep, limit)
	if before > 0 {
		end = min(before, end)
	}
	removed := uint64(0)
	for ; removed < most; seq++ {
		var ok bool
		switch {
		case all:
			seq, ok = s.index.next(seq)
		case known:
			seq, ok = s.nextOf(seq, id)
		default:
			seq, ok = s.index.nextIn(seq, ids)
		}
		if !ok || seq >= end {
			break
		}
		s.remove(seq)
		removed++
	}
	for id := range ids.each() { // what comes next need not look below
		if sub := &s.subjects.list[id]; sub.count > 0 && sub.first < seq {
			sub.first, sub.firstExact = seq, false
		}
	}
	return removed
}

func (s *Stream) countIn(ids *idSet) uint64 {
	total := uint64(0)
	for id := range ids.each() {
		total += uint64(s.subjects.list[id].count)
	}
	return total
}

// movePurgedConsumers moves consumers over what a purge removed
// (stream.purgeLocked and consumer.purge of the NATS server).
func (s *Stream) movePurgedConsumers(filter string) {
	if filter == "" {
		for _, c := range s.consumers {
			c.skipTo(s.first)
		}
		return
	}
	firstLeft, ok := s.next(s.first, filter)
	if !ok {
		firstLeft = s.last + 1
	}
	if isLiteral(filter) {
		s.moveConsumersOf(filter, firstLeft)
		return
	}
	for _, c := range s.consumers {
		within, touches := len(c.filters) > 0, false
		for _, f := range c.filters {
			covered := covers(filter, f)
			within, touches = within && covered, touches || covered
		}
		switch {
		case within:
			c.skipTo(firstLeft)
		case touches || coversAny(c.filters, filter):
			c.skipTo(s.first)
		}
	}
}

// moveConsumersOf does so where one subject was purged, whose first message is now firstLeft.
func (s *Stream) moveConsumersOf(subject string, firstLeft uint64) {
	for c := range s.concerned(subject) {
		if len(c.filters) == 0 {
			c.skipTo(s.first)
		}
	}
	for consumers := range s.filters.covering(subject) {
		for _, c := range consumers {
			if len(c.filters) == 1 && c.filters[0] == subject {
				c.skipTo(firstLeft)
			} else {
				c.skipTo(s.first)
			}
		}
	}
}
