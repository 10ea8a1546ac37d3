package broker

import (
	"holdfast/internal/holder"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
)

// This file says how much memory each client holds, for its credit and for the status.

// heldMemory is the share of a subscription in conn.filterMemory. The interest in a filter counts for its first subscriber.
func (s *subscription) heldMemory() int64 {
	if s.isFirst {
		return s.memory() + filterKey{s.Pattern, s.Group}.memory() + int64(s.depthBytes)
	}
	return s.memory()
}

// storedFilterMemory estimates the filters of a session in the machine. The session may be nil.
func storedFilterMemory(s *machine.MQTTSession) int64 {
	if s == nil {
		return 0
	}
	return int64(len(s.Subscriptions)) * mqttlog.SubscriptionMemory
}

// MemoryHolders reports this member's connections, and the filters of all sessions. It visits each client once.
func MemoryHolders(b *Broker, add func(holder.Holder)) {
	report := func(kind holder.Kind, client string, count int, bytes int64) {
		add(holder.Holder{Kind: kind, Account: b.Account, Client: client, Count: int64(count), Bytes: bytes})
	}
	h := b.host
	report(holder.Connections, "", len(h.byLink), h.connectionsMemory)
	for id, c := range h.byID {
		report(holder.Filters, id, len(c.subscriptions), c.filterMemory+storedFilterMemory(c.session))
		report(holder.Unsent, id, 0, int64(c.outbound.queueBytes+c.outbound.copies.bytes))
	}
	if !b.registry().IsOpen() {
		return
	}
	var foreignBytes map[mqttlog.Connection]int64
	if b.leader != nil {
		foreignBytes = b.leader.foreign.memoryByConnection()
	}
	for s := range b.registry().EachSession() {
		if h.byID[s.ClientID] == nil {
			report(holder.Filters, s.ClientID, len(s.Subscriptions), storedFilterMemory(s)+foreignBytes[s.Holder])
		}
	}
}

// memoryByConnection divides the leader's interest among the connections, by their numbers of filters.
func (f *foreignInterest) memoryByConnection() map[mqttlog.Connection]int64 {
	var allFilters int64
	for _, filters := range f.filtersOf {
		allFilters += int64(len(filters))
	}
	bytes := make(map[mqttlog.Connection]int64, len(f.filtersOf))
	for c, filters := range f.filtersOf {
		bytes[c] = f.directBytes * int64(len(filters)) / max(allFilters, 1)
	}
	return bytes
}
