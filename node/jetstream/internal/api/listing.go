package api

import (
	natsheader "holdfast/node/internal/serving/header"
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
	case trunkOf(rc.identity) != s.Identity() || a.isAhead(rc, s, nil):
		header = wire.AppendLine(header, wire.ListingRefused, wire.RefusedHistory)
	case a.Machine.Losses().Index != 0:
		header = wire.AppendLine(header, wire.ListingRefused, wire.RefusedLosses)
	default:
		header = wire.AppendLine(header, wire.ListingHeader, request.Answer(s).String())
	}
	return append(header, wire.CRLF...)
}
