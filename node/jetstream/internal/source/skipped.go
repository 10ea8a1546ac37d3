package source

import (
	"bytes"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/internal/losscause"
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// skipLifetime is how long the status shows a count after it has last grown.
const skipLifetime = int64(24 * time.Hour)

// skipped counts the messages that a source has passed over, as JetStream does, although its origin had them.
type skipped struct {
	upTo, beforeStart uint64 // see SkippedUpTo and Skipped of frontend.Source
	startedAt         int64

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
	f.set.Logger.Warn("a new source skips the messages that are older than the stream's last one; give it opt_start_seq: 1 to copy them",
		"stream", f.stream.Name(), "source", f.source.Name, "skipped_up_to", last)
}

// noteDuplicate counts a message that was dropped, because the stream's message seq had the same Nats-Msg-Id.
func (f *fetcher) noteDuplicate(seq uint64) {
	if f.intends(losscause.DuplicateID) || f.isFromOrigin(seq) { // within one origin, an equal ID does mean a repetition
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

// isFromOrigin reports whether the stream still has a message, and has copied it from the fetcher's origin.
func (f *fetcher) isFromOrigin(seq uint64) bool {
	stored, exists := f.stream.Message(seq)
	if !exists {
		return false
	}
	m, isRead := f.set.Reader.Read(stored.Location)
	origin, _, _ := strings.Cut(f.name, " ")
	return isRead && bytes.HasPrefix(natsheader.Value(m.Header, server.JSStreamSource), []byte(origin+" "))
}

func (f *fetcher) intends(cause string) bool {
	return losscause.Intends(f.stream.Config().Metadata, cause)
}

// describeSkipped adds the counts that an operator should see.
func (f *fetcher) describeSkipped(state *frontend.Source, now int64) {
	s := &f.skipped
	if now-s.startedAt < skipLifetime && !f.intends(losscause.SourceStart) {
		state.SkippedUpTo, state.Skipped = s.upTo, s.beforeStart
	}
	if now-s.duplicateAt < skipLifetime && !f.intends(losscause.DuplicateID) {
		state.Duplicates = s.duplicates
	}
}
