package env

import (
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/machine"
)

// ReportGap logs a gap of this account and proposes it for the status, unless it is empty or known.
func (e *Env) ReportGap(g machine.Gap) {
	g.Account = e.AccountName
	g = g.Bounded()
	if g.First == 0 || g.First > g.Last || e.Machine.HasGap(g) {
		return
	}
	if g.AtOrigin {
		e.Logger.Warn("a source or mirror lacks messages that this stream no longer has", "stream", g.Stream, "receiver", g.Peer, "first", g.First, "last", g.Last)
	} else {
		e.Logger.Warn("this stream lacks messages that its origin no longer has", "stream", g.Stream, "source", g.Peer, "first", g.First, "last", g.Last)
	}
	if e.Machine.RecordsGaps() {
		e.Batcher.MakeRoom(len(g.Account) + len(g.Stream) + len(g.Peer) + len(g.Identity) + frontend.CommandOverhead)
		e.Batcher.Builder().NoteGap(g)
	}
}
