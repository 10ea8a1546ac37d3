package source

import (
	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// reportGap reports the messages that the origin has removed before the fetcher could copy them.
// It takes the response that grants a consumer, and the result of firstWantedRemote.
func (f *fetcher) reportGap(header []byte, info *server.ConsumerInfo, wanted uint64) {
	first, last, told := wire.ParsePair(natsheader.Value(header, wire.Missing))
	// nats-server and release 0.4 do not name the gap, but their consumer begins behind it. That proves no loss
	// with a filter, or where later messages replace earlier ones.
	unfiltered := info.Config.FilterSubject == "" && len(info.Config.FilterSubjects) == 0
	if config := f.stream.Config(); !told && unfiltered && config.MaxMsgsPer <= 0 && !config.AllowRollup {
		first, last = wanted, info.Delivered.Stream
	}
	f.set.ReportGap(f.gap(first, last))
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

// reportLocalGap reports the messages that an origin which is read directly has removed ahead of the fetcher. Nothing
// tells their subjects, so a fetcher with a filter reports none.
func (f *fetcher) reportLocalGap(origin *machine.Stream) {
	if f.previous > 0 && len(f.filters) == 0 && f.set.Machine.CountsLosses() && f.next < origin.State().FirstSeq {
		f.set.ReportInSeries(&f.gaps, f.gap(f.next, wire.RemovedUpTo(origin)))
	}
}

// firstWantedRemote returns the first sequence that the fetcher needs from the consumer that a response grants.
// It returns 0 for a fetcher that has copied nothing yet, because that one misses nothing.
func (f *fetcher) firstWantedRemote(header []byte) uint64 {
	identity := wire.IdentityIn(header)
	shared, former := wire.ParseNumber(natsheader.Value(header, wire.SharedSequence))
	changed := identity != "" && f.identity != "" && identity != f.identity
	switch {
	case f.previous == 0 && !f.again:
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
