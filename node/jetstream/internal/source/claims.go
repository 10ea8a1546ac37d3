package source

import (
	natsheader "holdfast/internal/header"
	"holdfast/node/jetstream/internal/wire"
)

// originGuard is what a remote origin has said about the senders and times in its messages. The zero value vouches for none.
type originGuard struct {
	isKnown     bool
	first, last uint64 // see wire.Unguarded
}

// take reads the header of a response or a heartbeat.
func (g *originGuard) take(header []byte) {
	if first, last, isTold := wire.ParsePair(natsheader.Value(header, wire.Unguarded)); isTold {
		*g = originGuard{true, first, last}
	}
}

// vouchedHeader returns the header of a delivery, without a sender and a time unless the origin guards that sequence.
func (f *fetcher) vouchedHeader(seq uint64, header []byte) []byte {
	switch g := f.remote.guard; {
	case g.isKnown && (seq < g.first || seq > g.last):
		return header
	case f.site != nil: // a hub writes the time at any level
		return natsheader.WithoutOrigin(header)
	}
	return f.set.publisher.WithoutOrigin(header)
}
