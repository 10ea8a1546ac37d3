package api

import (
	natsheader "holdfast/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// listingHeader returns the header of the response to a request for a stream's info. It is nil unless the request
// comes from a mirror that follows deletes.
func (a *Service) listingHeader(requestHeader []byte, s *machine.Stream) []byte {
	request, ok := wire.ParseListingRequest(natsheader.Value(requestHeader, wire.ListingHeader))
	if !ok {
		return nil
	}
	header := []byte(wire.HeaderLine)
	switch rc := newReceiver(requestHeader, "", 0); {
	case wire.TrunkOf(rc.identity) != s.Identity() || a.isAhead(rc, s, nil) || rc.datesDisagree(s):
		header = wire.AppendLine(header, wire.ListingRefused, wire.RefusedHistory)
	case a.Machine.Losses().Index != 0:
		header = wire.AppendLine(header, wire.ListingRefused, wire.RefusedLosses)
	default:
		header = wire.AppendLine(header, wire.ListingHeader, request.Answer(s).String())
	}
	return append(header, wire.CRLF...)
}

// datesDisagree reports whether the date of the receiver's last message does not lie between those of the stream's
// messages around it. That shows a store that was put back, if the stream has no message at that sequence. A clock
// that was set back can look the same, until the receiver has copied another message.
func (rc *receiver) datesDisagree(s *machine.Stream) bool {
	if _, has := s.Message(rc.last); has || rc.lastDate == 0 {
		return false
	}
	next, hasNext := s.Next(rc.last+1, "")
	return s.SequenceAt(rc.lastDate+1) <= rc.last || (hasNext && next.Stamp < rc.lastDate)
}
