package source

import (
	"errors"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	natsheader "holdfast/node/internal/header"
	"holdfast/node/jetstream/internal/counter"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

const (
	// maxInFlightBytes and maxFeedMessages bound what one feed has proposed and not
	// seen applied.
	maxInFlightBytes    = 1 << 20
	maxInFlightMessages = 2048
	// maxScanSteps is how many messages of its origin a feed looks at in one go.
	maxScanSteps = 8192
	// RetryPause is the wait after a message could not be stored, for example
	// because the stream is full and discards new messages. It doubles with each
	// time in a row, so many times at most. Where the origin is elsewhere these are
	// more: each time, it sends a window of messages over the link for nothing.
	RetryPause      = int64(250 * time.Millisecond)
	localDoublings  = 4
	remoteDoublings = 8
	// busyDelay is the wait while the queue, the disks or the memory can take no more.
	busyDelay = int64(20 * time.Millisecond)
)

// fetcher fetches the messages of one origin for a mirror, or for a stream with
// sources. Only the leader has feeds, and what they know is volatile: what was
// taken over is part of the stream's state, from which the next leader goes on.
type fetcher struct {
	set    *Set
	stream *machine.Stream // that takes the messages
	source *server.StreamSource
	name   string // machine.SourceName; empty for a mirror
	// filters of the origin's subjects, empty for all, and what becomes of the
	// subjects that each of them matches; nil leaves them as they are.
	filters    []string
	transforms []server.SubjectTransformer
	wants      func(subject string) bool // one of the filters matches it
	steps      int                       // most messages to look at in one go

	next     uint64 // sequence at the origin to go on with
	previous uint64 // machine.Origin.Previous of the next proposal
	identity string // of the origin
	again    bool   // it is another one than that of which the stream has taken messages
	inFlight int    // proposals that were not applied yet
	bytes    int    // of these
	broken   bool   // a proposal was refused: begin anew when none is flying
	refused  int    // proposals in a row; the next ones are made one by one
	retryAt  int64  // nothing is proposed before
	limited  int64  // when it was last logged that the stream takes nothing

	err   *server.ApiError
	lag   uint64
	heard int64 // when the origin was last heard of, 0 for never

	remote    *remote // nil: the origin is a stream of this door, read directly
	scheduled bool    // is in feeds.work
	gone      bool
}

// schedule asks for the feed to be looked at before the next flush.
func (f *fetcher) schedule() {
	if !f.scheduled && !f.gone {
		f.scheduled = true
		f.set.work = append(f.set.work, f)
	}
}

// mayPropose reports whether a feed may add to what it has proposed.
func (f *fetcher) mayPropose(now int64) bool {
	if f.retryAt > now || f.bytes >= maxInFlightBytes || f.inFlight >= maxInFlightMessages || f.refused > 0 && f.inFlight > 0 {
		return false
	}
	if f.set.admission.QueueHalfFull() || f.set.admission.FreeDisk() <= 0 || f.set.admission.MemoryFull() {
		f.retryAt = now + busyDelay
		return false
	}
	f.retryAt = 0
	return true
}

// proposeFrom proposes a message of the origin. It reports false when the message
// has to be fetched again later.
func (f *fetcher) proposeFrom(o *machine.Origin, subject string, header, payload []byte) bool {
	o.Source, o.Previous, o.Identity = f.name, f.previous, f.identity
	target := f.set.publisher.StoredSubject(f.stream, []byte(f.transform(subject)))
	if f.name == "" {
		f.set.publisher.CopySchedule(o, target, header)
	}
	header = f.takenHeader(o, subject, header)
	var total *counter.Total
	if f.stream.Config().AllowMsgCounter && f.name != "" {
		sum, ok := f.set.counters.AddSourced(f.stream, target, header, payload)
		if !ok {
			f.broken, f.retryAt = true, f.set.node.Now()+busyDelay
			return false
		}
		header, payload, total = sum.Header, sum.Payload, sum.Total
	}
	f.set.admission.ChargeDisk(frontend.DiskBytes(len(header)+len(payload), len(target)+len(f.name)))
	size := len(header) + len(payload) + len(target) + len(f.name) + 3*frontend.CommandOverhead
	f.set.batcher.MakeRoom(size)
	f.set.admission.ChargeMemory(frontend.MessageMemory(f.stream, target, header))
	if total != nil {
		o.Said = machine.PrefaceCounter
		o.SaidA, o.SaidB = f.set.counters.Base(total)
	}
	slot := f.set.batcher.Builder().StoreFrom(f.stream.Incarnation(), o, target, header, payload)
	for range o.Slots() - 1 {
		f.set.batcher.NoWaiter()
	}
	f.set.batcher.Wait(frontend.Waiter{Completion: (*storeCompletion)(f), Ref: total, Number: uint64(size)}, nil)
	if total != nil {
		f.set.counters.Proposed(total, slot)
	}
	f.set.publisher.NoteWrite(f.stream)
	f.previous = o.Seq
	f.inFlight++
	f.bytes += size
	return true
}

// transform returns the subject under which a message is stored.
func (f *fetcher) transform(subject string) string {
	for _, t := range f.transforms {
		if t == nil {
			continue
		}
		if to, ok := wire.MapSubject(t, subject); ok {
			return to
		}
	}
	return subject
}

// takenHeader returns the header under which a message is stored: without what
// the publisher expected of the origin, and for a source with where it is from.
// Format: stream, sequence, filter, destination, subject, identity.
func (f *fetcher) takenHeader(o *machine.Origin, subject string, header []byte) []byte {
	if natsheader.Index(header, server.JSMarkerReason) >= 0 && !server.IsValidLiteralSubject(subject) {
		// At its origin a marker replaces that very subject. Here the rollup would remove all that this matches.
		header = wire.AppendWithout(nil, header, server.JSMsgRollup+":")
	}
	b := f.set.header[:0]
	if f.name == "" {
		b = wire.AppendWithout(b, header, "Nats-Expected-", "Nats-Batch-")
	} else {
		b = wire.AppendWithout(b, header, "Nats-Expected-", "Nats-Batch-", server.JSStreamSource+":")
		if len(b) == 0 {
			b = append(f.set.header[:0], wire.HeaderLine...)
		} else {
			b = b[:len(b)-len(wire.CRLF)]
		}
		name, rest := cutName(f.name)
		b = append(b, server.JSStreamSource+": "...)
		b = append(append(b, name...), ' ')
		b = append(strconv.AppendUint(b, o.Seq, 10), ' ')
		b = append(append(b, rest...), ' ')
		b = append(b, subject...)
		if f.identity != "" {
			b = append(append(b, ' '), f.identity...)
		}
		b = append(b, wire.CRLF+wire.CRLF...)
	}
	f.set.header = b
	return b
}

// cutName splits a SourceName behind the stream.
func cutName(name string) (stream, rest string) {
	for i := range len(name) {
		if name[i] == ' ' {
			return name[:i], name[i+1:]
		}
	}
	return name, ""
}

// applied takes the result of a proposal.
func (f *fetcher) applied(size int, total *counter.Total, result *machine.Result) {
	f.inFlight--
	f.bytes -= size
	f.set.counters.Applied(total, result)
	if f.gone {
		return
	}
	stored := result.Err == nil && !result.Unmet
	if f.remote != nil {
		f.remote.settled(stored)
	}
	refused := result.Err != nil && result.Err.ErrCode != uint16(server.JSStreamSequenceNotMatchErr)
	switch {
	case stored:
		f.refused = 0
	case !f.broken || refused && f.retryAt <= f.set.node.Now():
		f.broken = true
		now := f.set.node.Now()
		doublings := localDoublings
		if f.remote != nil && !f.remote.local {
			doublings = remoteDoublings
		}
		f.retryAt = now + RetryPause<<min(f.refused, doublings)
		f.refused++
		if refused && now-f.limited > int64(time.Minute) {
			f.limited = now
			f.set.logger.Warn("a sourced message cannot be stored; it is tried again", "stream", f.stream.Name(), "source", f.source.Name, "error", result.Err)
		}
	}
	f.schedule()
}

// refusedByLog takes note that a proposal never reached the log.
func (f *fetcher) refusedByLog(size int) {
	f.inFlight--
	f.bytes -= size
	f.broken = true
	f.schedule()
}

func (f *fetcher) describe() *server.StreamSourceInfo {
	info := &server.StreamSourceInfo{
		Name: f.source.Name, External: f.source.External, Lag: f.lag, Error: f.err,
		FilterSubject: f.source.FilterSubject, SubjectTransforms: f.source.SubjectTransforms, Active: -1,
	}
	if f.remote == nil {
		if origin := f.set.account.Stream(f.source.Name); origin != nil {
			info.Lag, info.Active = f.behind(origin), 0
		}
	} else if f.heard != 0 {
		info.Active = time.Duration(f.set.node.Now() - f.heard)
	}
	return info
}

var errNoResponse = errors.New("no answer from the origin's JetStream API")
