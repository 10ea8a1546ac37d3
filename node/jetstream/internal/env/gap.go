package env

import (
	"time"

	"holdfast/node/internal/serving/frontend"
	"holdfast/node/machine"
)

const (
	// A series ends after seriesPause without a gap. Its first separateGaps gaps are reported one by one.
	seriesPause  = int64(10 * time.Minute)
	separateGaps = 8
)

// GapSeries follows the gaps of a copy that stays behind its origin's limits, and may have one at each delivery. They
// must neither flood the log nor displace the gaps of other copies. The zero value is ready for use.
type GapSeries struct {
	count int
	last  machine.Gap
	at    int64
}

// ReportGap logs a gap of this account and proposes it for the status, unless it is empty or known.
func (e *Env) ReportGap(g machine.Gap) { e.ReportInSeries(&GapSeries{}, g) }

// ReportInSeries is ReportGap for the first gaps of a series. The later ones extend the last of these, without a log line.
func (e *Env) ReportInSeries(series *GapSeries, g machine.Gap) {
	g.Account = e.AccountName
	g = g.Bounded()
	if g.First == 0 || g.First > g.Last || e.Machine.HasGap(g) {
		return
	}
	now := e.Node.Now()
	if now-series.at > seriesPause || g.Identity != series.last.Identity {
		series.count = 0
	}
	switch {
	case series.count >= separateGaps:
		g.First = min(g.First, series.last.First)
	case g.AtOrigin:
		e.Logger.Warn("a source or mirror lacks messages that this stream no longer has", "stream", g.Stream, "receiver", g.Peer, "first", g.First, "last", g.Last)
	default:
		e.Logger.Warn("this stream lacks messages that its origin no longer has", "stream", g.Stream, "source", g.Peer, "first", g.First, "last", g.Last)
	}
	*series = GapSeries{count: series.count + 1, last: g, at: now}
	if e.Machine.RecordsGaps() {
		e.Batcher.MakeRoom(len(g.Account) + len(g.Stream) + len(g.Peer) + len(g.Identity) + frontend.CommandOverhead)
		e.Batcher.Builder().NoteGap(g)
	}
}
