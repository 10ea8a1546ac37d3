package source

import (
	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/internal/sites/sitelink"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// reportGap reports the messages that the origin has removed before the fetcher could copy them.
// It takes the response that grants a consumer, and the result of firstWantedRemote.
func (f *fetcher) reportGap(header []byte, info *server.ConsumerInfo, wanted uint64) {
	if f.isBucket() && f.isInvitedMirror() { // a hub of release 1.1 names the replaced values
		return
	}
	first, last, told := wire.ParsePair(natsheader.Value(header, wire.Missing))
	// nats-server and release 0.4 do not name the gap, but their consumer begins behind it. That proves no loss
	// with a filter, or where later messages replace earlier ones.
	unfiltered := info.Config.FilterSubject == "" && len(info.Config.FilterSubjects) == 0
	config := f.stream.Config()
	switch replaces := config.MaxMsgsPer > 0 || config.AllowRollup; {
	case replaces:
	case !told && unfiltered:
		first, last = wanted, info.Delivered.Stream
	case last == 0 && !sitelink.IsBucket(f.source.Name):
		first, last = f.refusedSeq(), info.Delivered.Stream
	}
	f.set.ReportGapOfSite(f.gap(first, last), f.reachedIn(header))
}

// refusal is a message of the origin that the stream has refused. The fetcher knows that it passes the filters, which
// the origin cannot tell once it has removed the message.
type refusal struct {
	identity string
	seq      uint64
	end      uint64 // the origin had messages for the fetcher at least up to this sequence
}

// refusedSeq returns the origin's sequence of the message that waits because the stream has refused it, or 0.
func (f *fetcher) refusedSeq() uint64 {
	if f.lastRefusal.identity != f.identity || f.lastRefusal.seq <= f.previous {
		return 0
	}
	return f.lastRefusal.seq
}

// noteContact proposes the sequence at which a source begins, if it reaches its origin for the first time.
func (f *fetcher) noteContact(next uint64) {
	if f.name == "" {
		return
	}
	if taken, _ := f.stream.Taken(f.name); taken == 0 && f.stream.FirstContact(f.name).Next == 0 {
		f.set.Batcher.MakeRoom(frontend.CommandOverhead + len(f.name) + len(f.identity))
		f.set.Batcher.Builder().NoteContact(f.stream.Incarnation(), f.name, machine.Contact{Next: next, Identity: f.identity})
	}
}

func (f *fetcher) gap(first, last uint64) machine.Gap {
	origin := f.source.Name
	if external := f.source.External; external != nil {
		origin += " at " + external.ApiPrefix
	}
	return machine.Gap{Stream: f.stream.Name(), Peer: origin, Identity: f.identity, First: first, Last: last}
}

// takeAnnouncedGap reports the gap that a heartbeat names, except for the sequences that the stream has passed.
func (f *fetcher) takeAnnouncedGap(header []byte) {
	if first, last, told := wire.ParsePair(natsheader.Value(header, wire.Missing)); told {
		f.set.ReportInSeries(&f.gaps, f.gap(max(first, f.previous+1), last))
	}
}

// watchOrigin lets an origin that is read directly record the removed messages that the fetcher wants. Nil ends that.
func (f *fetcher) watchOrigin(origin *machine.Stream) {
	if f.watch != nil && f.watch.Stream() != origin {
		f.watch.Stop()
		f.watch, f.reported, f.began = nil, machine.Gap{}, 0
	}
	if f.watch == nil && origin != nil {
		f.watch = origin.WatchLosses(f.wants)
	}
}

// reportLocalGap reports the messages that an origin which is read directly has removed ahead of the fetcher.
func (f *fetcher) reportLocalGap(origin *machine.Stream) {
	first, last := f.removedFromStart(origin)
	if f.watch != nil {
		from, to := f.watch.From(f.next)
		first, last = wire.JoinRanges(first, last, from, to)
	}
	f.reportGrowing(first, last)
}

// reportWhileWaiting reports the losses of a fetcher that cannot go on now. Its watch ends with an edit or a new leader.
func (f *fetcher) reportWhileWaiting() {
	if f.began == 0 || f.stopped != nil || f.inFlight > 0 {
		return
	}
	next := f.next
	if f.broken { // it will go back to the message after the last stored one
		next = min(next, max(f.began, f.receipt.Seq+1))
	}
	first, last := f.watch.From(next)
	if last == 0 {
		return
	}
	if origin := f.watch.Stream(); last > wire.RemovedUpTo(origin) || !wire.CoversStream(f.filters, origin) {
		f.reportGrowing(first, last) // removedFromStart finds the others at any time, and in one piece
	}
}

// reportGrowing reports a range, which may be empty, or extends the last gap if the range begins there.
func (f *fetcher) reportGrowing(first, last uint64) {
	if known := f.reported; known.First <= first && first <= known.Last {
		if last <= known.Last {
			return
		}
		first = known.First
	}
	if last > 0 {
		f.reported = f.gap(first, last)
		f.set.ReportInSeries(&f.gaps, f.reported)
	}
}

// removedFromStart returns the wanted sequences before the origin's first message, or 0 twice. It needs no watch, and so covers
// the time of other leaders. But nothing tells the subjects, so a fetcher of only some subjects needs a refused message.
func (f *fetcher) removedFromStart(origin *machine.Stream) (first, last uint64) {
	first = f.next
	switch {
	case !wire.CoversStream(f.filters, origin):
		first = f.refusedSeq()
	case f.previous == 0:
		first = wire.FirstWanted(origin, f.stream.FirstContact(f.name))
	}
	if first == 0 || first >= origin.State().FirstSeq {
		return 0, 0
	}
	first, last = max(first, f.source.OptStartSeq, origin.Config().FirstSeq), wire.RemovedUpTo(origin)
	if first > last {
		return 0, 0
	}
	return first, last
}

// reportAbandoned reports the messages that were waiting for the stream when their origin was deleted.
func (f *fetcher) reportAbandoned() {
	if waiting := f.lastRefusal; waiting.seq > 0 {
		g := f.gap(waiting.seq, waiting.end)
		g.Identity = waiting.identity
		f.set.ReportGap(g)
	}
	f.lastRefusal = refusal{}
}

// firstWantedRemote returns the first sequence that the fetcher needs from the consumer that a response grants.
// It returns 0 at the first contact, because a copy misses nothing that was removed before.
func (f *fetcher) firstWantedRemote(header []byte) uint64 {
	identity := wire.IdentityIn(header)
	shared, former := wire.ParseNumber(natsheader.Value(header, wire.SharedSequence))
	changed := identity != "" && f.identity != "" && identity != f.identity
	switch {
	case f.previous == 0 && !f.again:
		if contact := f.stream.FirstContact(f.name); contact.Next > 0 && contact.Identity == identity {
			return max(contact.Next, f.source.OptStartSeq)
		}
		return 0
	case former:
		return min(f.previous, shared) + 1
	case !changed && !f.again:
		return f.previous + 1
	case f.startTime() != nil:
		return 0
	}
	return max(f.source.OptStartSeq, 1)
}
