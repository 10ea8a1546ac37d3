package natsembed

import (
	"cmp"
	"slices"

	"holdfast/node/internal/embedding/clientguard"
)

// LargestClients returns at most so many NATS clients and MQTT connections of this member, the one with most memory first.
// It visits every connection, so the event loop must not call it.
func (s *Server) LargestClients(count int) []clientguard.Holder {
	holders := append(s.guard.Largest(count), s.links.devices.Holders()...)
	slices.SortFunc(holders, func(a, b clientguard.Holder) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Address, b.Address))
	})
	return slices.Clone(holders[:min(len(holders), count)])
}

// SuspectClients returns the NATS clients that endanger the memory of this member; see clientguard.Guard.Suspects.
func (s *Server) SuspectClients() []clientguard.Holder { return s.guard.Suspects() }
