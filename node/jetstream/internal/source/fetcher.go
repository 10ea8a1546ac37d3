package source

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/internal/sites/sitelink"
	"holdfast/node/jetstream/internal/counter"
	"holdfast/node/jetstream/internal/env"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

const (
	// maxInFlightBytes and maxInFlightMessages bound the messages that one fetcher has proposed and
	// not seen applied.
	maxInFlightBytes    = 1 << 20
	maxInFlightMessages = 2048
	// maxScanSteps is how many messages of its origin a fetcher examines at a stretch.
	maxScanSteps = 8192
	// RetryPause is the wait after a message could not be stored, for example because the stream is
	// full and discards new messages. It doubles with each consecutive failure, at most localDoublings
	// times. For an origin elsewhere it doubles up to remoteDoublings times, because each attempt
	// wastes a window of messages on the link.
	RetryPause      = int64(250 * time.Millisecond)
	localDoublings  = 4
	remoteDoublings = 8
	// busyDelay is the wait while the queue, the disks or the memory can take no more.
	busyDelay = int64(20 * time.Millisecond)
)

// fetcher fetches the messages of one origin for a mirror, or for a stream with sources. Only the
// leader has fetchers, and their state is volatile. The stream's replicated state records the messages
// that it has taken, and the next leader continues from there.
type fetcher struct {
	set    *Set
	stream *machine.Stream // the stream that stores the messages
	source *server.StreamSource
	name   string // machine.SourceName; empty for a mirror
	// filters select the origin's subjects; no filter selects all. The first of the transforms that
	// matches a subject maps it. A nil transform matches none.
	filters    []string
	transforms []server.SubjectTransformer
	wants      func(subject string) bool // reports whether one of the filters matches
	steps      int                       // the most messages to examine at a stretch

	began    uint64 // next when the fetcher last started from the stream's state; 0 before that, and with a consumer
	next     uint64 // sequence at the origin to continue with
	previous uint64 // machine.Origin.Previous of the next proposal
	identity string // of the origin
	again    bool   // the origin was recreated since the stream last took a message from it
	inFlight int    // proposals that were not applied yet
	bytes    int    // of those proposals
	broken   bool   // the fetcher starts again from the stream's state once no proposal is in flight
	refused  int    // consecutive refusals; after a refusal, proposals are made one at a time
	retryAt  int64  // nothing is proposed before this time
	limited  int64  // time of the last log line about a refused message

	proposed   []wire.Receipt // for the proposals in flight, oldest first; empty once the node has refused one
	receipt    wire.Receipt   // for the last stored message
	filterHash string
	former     *fetcher // whose consumer this one takes over; nil once the origin has granted it

	adopted      string // the identity that a mirror has recorded or proposed
	stopped      error  // why a mirror cannot continue
	comparison   comparison
	search       *search // nil unless the mirror is asking about its histories
	hasBoundHold bool    // see boundHold; it lasts as long as the consumer
	skipped      skipped
	progress     progress
	gaps         env.GapSeries
	lastRefusal  refusal
	behindLast   uint64             // messages of the origin behind that of the last proposal
	watch        *machine.LossWatch // nil unless the origin is read directly
	reported     machine.Gap        // the last gap of that origin

	site    *site // nil unless the stream collects from an invited site
	atLimit bool  // the last result of waitsForNextDay

	err   *server.ApiError
	lag   uint64
	heard int64 // time of the last contact with the origin, 0 for never
	clock originClock

	remote    *remote // nil if the origin is a stream of this account that is read directly
	pruner    *pruner // nil unless the fetcher's mirror follows deletes
	scheduled bool    // the fetcher is in Set.work
	gone      bool
}

// schedule makes the next Flush advance the fetcher.
func (f *fetcher) schedule() {
	if !f.scheduled && !f.gone {
		f.scheduled = true
		f.set.work = append(f.set.work, f)
	}
}

// mayPropose reports whether the fetcher may propose another message now.
func (f *fetcher) mayPropose(now int64) bool {
	if f.retryAt > now || f.bytes >= maxInFlightBytes || f.inFlight >= maxInFlightMessages || f.refused > 0 && f.inFlight > 0 {
		return false
	}
	if f.set.Admission.QueueHalfFull() || f.isBlocked() {
		f.retryAt = now + busyDelay
		return false
	}
	f.retryAt = 0
	return true
}

// isBlocked reports that the disks or the memory are full, or that the messages which the stream
// republishes are not stored fast enough, or that the stream waits for its declared consumers.
func (f *fetcher) isBlocked() bool {
	full := !f.set.Admission.HasDiskFor(f.stream) || f.set.Admission.MemoryFull(f.stream) || f.awaitsBroker()
	return full || f.stream.AwaitsOutbox() || f.set.Incomplete(f.stream)
}

// isStuck reports that the stream cannot store the next message. Dropping others may make room for it.
func (f *fetcher) isStuck() bool {
	return f.refused > 1 || !f.set.Admission.HasDiskFor(f.stream) || f.set.Admission.MemoryFull(f.stream)
}

// proposeFrom proposes a message of the origin. It reports false when the message
// has to be fetched again later.
func (f *fetcher) proposeFrom(o *machine.Origin, subject string, header, payload []byte) bool {
	if o.Source, o.Previous = f.name, f.previous; f.name != "" {
		o.Identity = f.identity
	}
	f.set.subject = append(f.set.subject[:0], f.transform(subject)...)
	target := f.set.publisher.StoredSubject(f.stream, f.set.subject)
	if f.name == "" {
		*o = f.set.publisher.CopySchedule(*o, target, header)
	}
	f.boundHold(o)
	qos := f.qosOf(header) // a collected header no longer has it
	header = f.collectedHeader(header, payload, o.Stamp)
	fed := f.fedPublishOf(machine.Message{Subject: target, Header: header, Payload: payload}, qos, o)
	header = f.takenHeader(o, subject, f.withWaited(header, o.Stamp))
	var total *counter.Total
	if f.stream.Config().AllowMsgCounter && f.name != "" {
		sum, ok := f.set.counters.AddSourced(f.stream, target, header, payload)
		if !ok {
			f.broken, f.retryAt = true, f.set.Node.Now()+busyDelay
			return false
		}
		header, payload, total = sum.Header, sum.Payload, sum.Total
	}
	f.set.Admission.ChargeDisk(frontend.DiskBytes(len(header)+len(payload), len(target)+len(f.name)))
	size := len(header) + len(payload) + len(target) + f.overhead()
	f.set.Batcher.MakeRoom(size + fed.size())
	f.set.Admission.For(frontend.Messages, f.stream).ChargeMemory(frontend.MessageMemory(f.stream, target, header))
	if total != nil {
		o.Said = machine.PrefaceCounter
		o.SaidA, o.SaidB = f.set.counters.Base(total)
	}
	slot := f.set.Batcher.Builder().StoreFrom(f.stream.Incarnation(), o, target, header, payload)
	f.await(size, total, wire.Receipt{Seq: o.Seq, Date: o.Stamp, Filters: f.filterHash})
	f.feed(fed)
	if total != nil {
		f.set.counters.Proposed(total, slot)
	}
	f.set.publisher.NoteWrite(f.stream)
	if f.pruner != nil {
		f.pruner.copied(o, f.set.Node.Now())
	}
	f.previous, f.behindLast = o.Seq, o.Pending
	return true
}

// await counts the last command of the batch as a proposal in flight. Its arguments are zero unless it stores a message.
func (f *fetcher) await(size int, total *counter.Total, receipt wire.Receipt) {
	f.set.Batcher.Wait(frontend.Waiter{Completion: (*storeCompletion)(f), Ref: total, Number: uint64(size)}, nil)
	f.proposed = append(f.proposed, receipt)
	f.inFlight++
	f.bytes += size
}

// overhead returns the bytes that a proposal adds to its message.
func (f *fetcher) overhead() int { return len(f.name) + 3*frontend.CommandOverhead }

// skipTo advances a mirror to seq, unless it is there already.
func (f *fetcher) skipTo(seq uint64) {
	if seq > f.previous {
		f.set.Batcher.MakeRoom(frontend.CommandOverhead)
		f.set.Batcher.Builder().SkipTo(f.stream.Incarnation(), seq)
		f.previous = seq
	}
}

// transform returns the subject under which a message is stored.
func (f *fetcher) transform(subject string) string {
	for _, t := range f.transforms {
		if to, ok := wire.MapSubject(t, subject); ok {
			return to
		}
	}
	return subject
}

// takenHeader returns the header to store. It removes the publisher's expectations of the origin, and its tracing.
// For a source it adds a line with the origin of the message: stream, sequence, filter, destination,
// subject and identity.
func (f *fetcher) takenHeader(o *machine.Origin, subject string, header []byte) []byte {
	if natsheader.Index(header, server.JSMarkerReason) >= 0 && !server.IsValidLiteralSubject(subject) {
		// At its origin a marker replaces only that literal subject. Here its rollup would remove
		// every subject that the wildcard matches.
		header = wire.AppendWithout(nil, header, server.JSMsgRollup+":")
	}
	header = wire.WithoutTracing(header)
	b := f.set.header[:0]
	if f.name == "" {
		b = wire.AppendWithout(b, header, wire.ExpectedPrefix, wire.BatchPrefix)
	} else {
		b = wire.AppendWithout(b, header, wire.ExpectedPrefix, wire.BatchPrefix, server.JSStreamSource+":")
		if len(b) == 0 {
			b = append(f.set.header[:0], wire.HeaderLine...)
		} else {
			b = b[:len(b)-len(wire.CRLF)]
		}
		name, rest, _ := strings.Cut(f.name, " ")
		b = append(b, server.JSStreamSource+": "...)
		b = append(append(b, name...), ' ')
		b = append(strconv.AppendUint(b, o.Seq, 10), ' ')
		b = append(append(b, rest...), ' ')
		b = wire.AppendText(b, subject)
		if f.identity != "" {
			b = append(append(b, ' '), f.identity...)
		}
		b = append(b, wire.CRLF+wire.CRLF...)
	}
	f.set.header = b
	return b
}

// applied takes the result of a proposal.
func (f *fetcher) applied(size int, total *counter.Total, result *machine.Result) {
	f.inFlight--
	f.bytes -= size
	f.set.counters.Applied(total, result)
	stored := result.Err == nil && !result.Unmet
	var originSeq uint64 // 0 if it is unknown
	if len(f.proposed) > 0 {
		originSeq = f.proposed[0].Seq
		if stored && isMessage(f.proposed[0]) {
			f.receipt = f.proposed[0]
		}
		f.proposed = f.proposed[1:]
	}
	if f.gone {
		return
	}
	if f.remote != nil {
		f.remote.settled(stored)
	}
	if result.Duplicate && result.Seq > 0 { // without a sequence, an earlier source has copied this very message
		f.noteDuplicate(result.Seq, originSeq)
	}
	refused := result.Err != nil && result.Err.ErrCode != uint16(server.JSStreamSequenceNotMatchErr)
	if refused && f.inFlight == 0 { // this was the last proposal, as it is at every retry
		f.lastRefusal = refusal{identity: f.identity, seq: f.previous, end: f.previous + f.behindLast}
	} else if stored {
		f.lastRefusal = refusal{}
	}
	switch {
	case stored:
		f.refused = 0
	case !f.broken || refused && f.retryAt <= f.set.Node.Now():
		f.broken = true
		now := f.set.Node.Now()
		doublings := localDoublings
		if f.remote != nil && !f.remote.local {
			doublings = remoteDoublings
		}
		f.retryAt = now + RetryPause<<min(f.refused, doublings)
		f.refused++
		if refused && now-f.limited > int64(time.Minute) {
			f.limited = now
			f.set.Logger.Warn("cannot store a sourced message; will retry", "stream", f.stream.Name(), "source", f.source.Name, "error", result.Err)
		}
	}
	f.schedule()
}

func (f *fetcher) describe() *server.StreamSourceInfo {
	info := &server.StreamSourceInfo{
		Name: f.source.Name, External: f.source.External, Lag: f.lag, Error: f.err,
		FilterSubject: f.source.FilterSubject, SubjectTransforms: f.source.SubjectTransforms, Active: -1,
	}
	if f.atLimit {
		info.Error = f.setupFailed(errors.New("site " + f.site.name + " " + sitelink.AtLimit))
	}
	if f.remote == nil {
		if origin := f.set.Account.Stream(f.source.Name); origin != nil {
			info.Lag, info.Active = f.behind(origin), 0
		}
	} else if f.heard != 0 {
		info.Active = time.Duration(f.set.Node.Now() - f.heard)
	}
	return info
}

var errNoResponse = errors.New("no response from the origin's JetStream API")
