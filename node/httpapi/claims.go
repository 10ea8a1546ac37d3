package httpapi

import (
	"slices"
	"sync"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/header"
	"holdfast/internal/sites/sitelink"
	"holdfast/node/machine"
)

// vouchedClaims returns a function that removes from a header the sender and the time that do not count. It may remove
// other fields too. The function is valid for one turn of the loop.
func vouchedClaims(s *machine.Stream) func(seq uint64, block []byte) []byte {
	// No publisher has a way into such a stream, and the hub itself writes the time at any level.
	onlyCollects := sync.OnceValue(func() bool {
		config := s.Config()
		return len(config.Subjects) == 0 && len(config.Sources) > 0 && !slices.ContainsFunc(config.Sources, isUninvited)
	})
	return func(seq uint64, block []byte) []byte {
		switch {
		case !s.MayHaveForgedClaims(seq):
			return block
		case onlyCollects():
			return header.WithoutSender(block)
		}
		return nil
	}
}

func isUninvited(source *server.StreamSource) bool {
	link, isInvited := sitelink.CopyOfSource(source)
	return !isInvited || link.Direction != sitelink.ToHub
}
