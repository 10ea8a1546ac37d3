package env

import (
	"time"

	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

const (
	// A series ends after seriesPause without a gap. Its first separateGaps gaps are reported one by one.
	seriesPause  = int64(10 * time.Minute)
	separateGaps = 8
	// growthPause lies between two proposals of a gap that grows. A peer can name any number of gaps.
	growthPause = int64(time.Second)
)

// GapSeries follows the gaps of a copy that stays behind its origin's limits, and may have one at each delivery. They
// must neither flood the log nor displace the gaps of other copies. The zero value is ready for use.
type GapSeries struct {
	count      int
	last       machine.Gap
	at         int64
	proposedAt int64
	grown      bool // last has grown since its proposal
}

// ReportGap logs a gap of this account and proposes it for the status, unless it is empty or known.
func (e *Env) ReportGap(g machine.Gap) { e.ReportInSeries(&GapSeries{}, g) }

// ReportGapOfSite is ReportGap for a copy that had acknowledged the sequences up to reached. That part becomes a gap of
// its own, because nobody should publish it again. Reached is 0 unless the copy is the mirror of an invited site.
func (e *Env) ReportGapOfSite(g machine.Gap, reached uint64) {
	if g.First > 0 && g.First <= reached && e.Machine.ShiftsMirrors() {
		known := g
		known.Last, known.Reached = min(g.Last, reached), true
		e.ReportGap(known)
		g.First = known.Last + 1
	}
	e.ReportGap(g)
}

// ReportInSeries is ReportGap for the first gaps of a series. The later ones extend the last of these, without a log line.
// The owner of the series must call ProposeGrowth from time to time.
func (e *Env) ReportInSeries(series *GapSeries, g machine.Gap) {
	g.Account = e.AccountName
	g = g.Bounded()
	if g.First == 0 || g.First > g.Last || e.Machine.HasGap(g) {
		return
	}
	now := e.Node.Now()
	if now-series.at > seriesPause || g.Identity != series.last.Identity {
		if series.grown {
			e.proposeLast(series, now)
		}
		series.count = 0
	}
	series.at = now
	if series.count == separateGaps {
		if g.Last > series.last.Last { // with another First, the record would take it for a further gap
			series.last.Last, series.grown = g.Last, true
		}
		e.ProposeGrowth(series, now)
		return
	}
	if g.AtOrigin {
		e.Logger.Warn("a source or mirror lacks messages that this stream no longer has", "stream", g.Stream, "receiver", g.Peer, "first", g.First, "last", g.Last)
	} else {
		e.Logger.Warn("this stream lacks messages that its origin no longer has", "stream", g.Stream, "source", g.Peer, "first", g.First, "last", g.Last)
	}
	series.count, series.last = series.count+1, g
	e.proposeLast(series, now)
}

// ProposeGrowth proposes the last gap of a series if it has grown. If that must wait, it returns the time for
// the next call, and otherwise 0.
func (e *Env) ProposeGrowth(series *GapSeries, now int64) (dueAt int64) {
	if !series.grown {
		return 0
	}
	if dueAt = series.proposedAt + growthPause; dueAt > now {
		return dueAt
	}
	e.proposeLast(series, now)
	return 0
}

func (e *Env) proposeLast(series *GapSeries, now int64) {
	series.proposedAt, series.grown = now, false
	g := series.last
	e.Batcher.MakeRoom(len(g.Account) + len(g.Stream) + len(g.Peer) + len(g.Identity) + frontend.CommandOverhead)
	e.Batcher.Builder().NoteGap(g)
}
