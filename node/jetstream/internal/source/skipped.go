package source

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/internal/losscause"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// skipLifetime is how long the status shows a count after it has last grown.
const skipLifetime = int64(24 * time.Hour)

// skipped counts the messages that a source has passed over, as JetStream does, although its origin had them.
type skipped struct {
	upTo, beforeStart uint64 // see SkippedUpTo and Skipped of frontend.Source
	startedAt         int64
	olderThan         time.Time // the start that the source was given

	duplicates  uint64
	duplicateAt int64
}

// startsLate reports whether a source begins at the time of its stream's last message, and not where its configuration says.
func (f *fetcher) startsLate() bool {
	return f.source.Consumer == nil && f.source.OptStartSeq == 0 && f.startTime() != f.source.OptStartTime
}

// noteLocalStart follows the start of a source that startsLate, and reads its origin directly.
func (f *fetcher) noteLocalStart(origin *machine.Stream) {
	if count := wire.CountBefore(origin, f.next, f.filters); count > 0 {
		f.noteSkipped(f.next-1, count)
	}
}

// noteRemoteStart takes the response that grants a consumer to a source that startsLate.
func (f *fetcher) noteRemoteStart(header []byte, info *server.ConsumerInfo) {
	count, isKnown := wire.ParseNumber(natsheader.Value(header, wire.Skipped))
	mayHaveSkipped := !isKnown && info.Delivered.Stream > 0 // nats-server and release 0.9 do not count
	if count > 0 || mayHaveSkipped {
		f.noteSkipped(info.Delivered.Stream, count)
	}
}

// noteSkipped records that a new source begins behind the sequence last. The count is 0 if it is unknown.
func (f *fetcher) noteSkipped(last, count uint64) {
	if f.skipped.upTo > 0 {
		return
	}
	f.skipped.upTo, f.skipped.beforeStart, f.skipped.startedAt = last, count, f.set.Node.Now()
	f.skipped.olderThan = *f.startTime()
	f.set.Logger.Warn("a new source skips the messages that are older than the stream's last one; to copy them, remove it and then add it with opt_start_seq: 1",
		"stream", f.stream.Name(), "source", f.source.Name, "skipped_up_to", last)
}

// inheritSkips takes over the counts of the closed fetchers of the same origin, so that an edit hides no loss.
func (f *fetcher) inheritSkips() {
	own, now := &f.skipped, f.set.Node.Now()
	for _, old := range f.set.of[f.stream.Incarnation()] {
		if !old.gone || old.originName() != f.originName() {
			continue
		}
		s := old.skipped
		old.skipped = skipped{} // the parts of a split source must not each count them
		if s.upTo > 0 && now-s.startedAt < skipLifetime && f.staysBehind(&s) {
			own.upTo, own.startedAt, own.olderThan = max(own.upTo, s.upTo), max(own.startedAt, s.startedAt), s.olderThan
			own.beforeStart += s.beforeStart
		}
		if now-s.duplicateAt < skipLifetime {
			own.duplicateAt = max(own.duplicateAt, s.duplicateAt)
			own.duplicates += s.duplicates
		}
	}
}

// staysBehind reports whether a new fetcher will copy none of the messages that an earlier one has skipped at its start.
func (f *fetcher) staysBehind(s *skipped) bool {
	if taken, _ := f.stream.Taken(f.name); taken > 0 {
		return taken >= s.upTo
	}
	if f.source.OptStartSeq > 0 {
		return f.source.OptStartSeq > s.upTo
	}
	at := f.startTime()
	return at != nil && !at.Before(s.olderThan)
}

// originName returns the part of the fetcher's name that its filters do not change.
func (f *fetcher) originName() string {
	origin, _, _ := strings.Cut(f.name, " ")
	return origin
}

// noteDuplicate counts the origin's message originSeq, which was dropped because the stream's message seq had the same Nats-Msg-Id.
func (f *fetcher) noteDuplicate(seq, originSeq uint64) {
	if f.intends(losscause.DuplicateID) || f.isCopyOf(seq, originSeq) {
		return
	}
	now := f.set.Node.Now()
	if f.skipped.duplicates == 0 || now-f.skipped.duplicateAt >= skipLifetime {
		f.skipped.duplicates = 0
		f.set.Logger.Warn("a source has dropped a message, because the stream knows its Nats-Msg-Id; make IDs unique across all origins",
			"stream", f.stream.Name(), "source", f.source.Name, "same_id_as", seq)
	}
	f.skipped.duplicates++
	f.skipped.duplicateAt = now
}

// isCopyOf reports whether the stream still has the message seq, and has copied it from that very message of the origin.
// The origin's name proves nothing, because an origin forgets its IDs when its own window ends, or when it is recreated.
func (f *fetcher) isCopyOf(seq, originSeq uint64) bool {
	stored, exists := f.stream.Message(seq)
	if !exists {
		return false
	}
	m, isRead := f.set.Reader.Read(stored.Location)
	if !isRead {
		return false
	}
	from := natsheader.Value(m.Header, server.JSStreamSource) // see takenHeader
	return bytes.HasPrefix(from, fmt.Appendf(nil, "%s %d ", f.originName(), originSeq)) && bytes.HasSuffix(from, []byte(f.identity))
}

func (f *fetcher) intends(cause string) bool {
	return losscause.Intends(f.stream.Config().Metadata, cause)
}

// describeSkipped adds the counts that an operator should see.
func (f *fetcher) describeSkipped(state *frontend.Source, now int64) {
	s := &f.skipped
	state.PassedOver = f.stream.PassedOver(now)
	if now-s.startedAt < skipLifetime && !f.intends(losscause.SourceStart) {
		state.SkippedUpTo, state.Skipped = s.upTo, s.beforeStart
	}
	if now-s.duplicateAt < skipLifetime && !f.intends(losscause.DuplicateID) {
		state.Duplicates = s.duplicates
	}
}
