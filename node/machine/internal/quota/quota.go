// Package quota enforces the limits of one account.
//
// An Account owns the limits and the byte counters of the account's streams. Each stream keeps its
// bytes in the counter that Counter returns. Lowering a limit removes nothing; it only rejects
// commands that would add more.
package quota

import (
	"iter"
	"math"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/schema"
)

// Account is the limits and the usage of one account.
type Account struct {
	limits command.AccountLimits
	tiered bool
	usage  Bytes
}

// Bytes counts the bytes of messages by their stream's configured replicas, less one, and by storage type.
type Bytes [schema.MaxReplicas]struct{ memory, store uint64 }

// Counter returns the counter for the bytes of a stream with that configuration.
func (b *Bytes) Counter(config *server.StreamConfig) *uint64 {
	at := &b[tierOf(config.Replicas)]
	if config.Storage == server.MemoryStorage {
		return &at.memory
	}
	return &at.store
}

// replicated returns the sums of the bytes, multiplied by their replicas.
func (b *Bytes) replicated() (memory, store uint64) {
	for i := range b {
		memory += uint64(i+1) * b[i].memory
		store += uint64(i+1) * b[i].store
	}
	return memory, store
}

// Limits returns the limits in force.
func (a *Account) Limits() command.AccountLimits { return a.limits }

// SetLimits replaces the limits.
func (a *Account) SetLimits(limits command.AccountLimits) {
	a.limits, a.tiered = limits, limits.Tiers != schema.Tiers{}
}

// Counter returns the counter for the bytes of a stream with that configuration.
func (a *Account) Counter(config *server.StreamConfig) *uint64 { return a.usage.Counter(config) }

func replicasOf(config *server.StreamConfig) int { return max(config.Replicas, 1) }

// Usage returns the bytes of the account's messages, multiplied by each stream's configured replicas.
func (a *Account) Usage() (memory, store uint64) { return a.usage.replicated() }

// Stored returns the bytes of the account's messages on one member.
func (a *Account) Stored() (memory, store uint64) {
	for i := range a.usage {
		memory, store = memory+a.usage[i].memory, store+a.usage[i].store
	}
	return memory, store
}

// HasSpace reports whether a stream may store size more bytes (wouldExceedLimits of the NATS server).
// Pending has the earlier messages of an atomic batch, in any of the account's streams. It may be nil.
func (a *Account) HasSpace(config *server.StreamConfig, size uint64, pending *Bytes) bool {
	if a.tiered {
		if pending != nil {
			size += *pending.Counter(config)
		}
		return a.tierHasSpace(config, size)
	}
	inMemory, limit := config.Storage == server.MemoryStorage, a.limits.MaxStore
	if inMemory {
		limit = a.limits.MaxMemory
	}
	if limit < 0 {
		return true
	}
	used, store := a.Usage()
	if pending != nil {
		moreMemory, moreStore := pending.replicated()
		used, store = used+moreMemory, store+moreStore
	}
	if !inMemory {
		used = store
	}
	return used+size*uint64(replicasOf(config)) <= uint64(limit)
}

// CheckStreamBytes checks a stream's MaxBytes against the account's rules (the end of checkStreamCfg
// of the NATS server).
func (a *Account) CheckStreamBytes(config *server.StreamConfig) *server.ApiError {
	limits, _ := a.LimitsFor(config.Replicas) // CheckReservation reports a missing tier
	limit := limits.StoreMaxStreamBytes
	if config.Storage == server.MemoryStorage {
		limit = limits.MemoryMaxStreamBytes
	}
	switch {
	case limits.MaxBytesRequired && config.MaxBytes <= 0:
		return server.NewJSStreamMaxBytesRequiredError()
	case limit > 0 && config.MaxBytes > limit:
		return server.NewJSStreamMaxStreamBytesExceededError()
	}
	return nil
}

// CheckNewStream checks that the account, which has count streams, may have one more
// (jsClusteredStreamLimitsCheck of the NATS server). See CheckReservation for streams.
func (a *Account) CheckNewStream(config *server.StreamConfig, count int, streams iter.Seq[*server.StreamConfig]) *server.ApiError {
	limits, _ := a.LimitsFor(config.Replicas)
	if a.tiered && limits.MaxStreams > 0 {
		for other := range streams {
			if !a.sharesLimits(config, other) {
				count--
			}
		}
	}
	if limit := limits.MaxStreams; limit > 0 && count >= limit {
		return server.NewJSMaximumStreamsLimitError()
	}
	bytes := config.MaxBytes
	if bytes < 0 {
		bytes = 1
	}
	return a.CheckReservation(config, bytes, streams)
}

// CheckReservation checks that the account's limits hold if this stream grows to bytes, and each of
// the account's other streams to its MaxBytes (checkLimits of the NATS server).
func (a *Account) CheckReservation(config *server.StreamConfig, bytes int64, streams iter.Seq[*server.StreamConfig]) *server.ApiError {
	limits, present := a.LimitsFor(config.Replicas)
	if !present {
		return server.NewJSNoLimitsError()
	}
	if limit := limits.MaxConsumers; config.MaxConsumers > 0 && limit > 0 && config.MaxConsumers > limit {
		return server.NewJSMaximumConsumersLimitError()
	}
	limit, refusal := limits.MaxStore, server.NewJSStorageResourcesExceededError
	if config.Storage == server.MemoryStorage {
		limit, refusal = limits.MaxMemory, server.NewJSMemoryResourcesExceededError
	}
	if limit < 0 {
		return nil
	}
	reserved := int64(0)
	for other := range streams {
		if other.Name != config.Name && other.Storage == config.Storage && other.MaxBytes > 0 && a.sharesLimits(config, other) {
			reserved = addSaturated(reserved, a.reservation(other, other.MaxBytes))
		}
	}
	if addSaturated(reserved, a.reservation(config, bytes)) > limit {
		return refusal()
	}
	return nil
}

// reservation returns the bytes that a stream of that size reserves with all its replicas
// (accountReservation of the NATS server). A tier counts one replica.
func (a *Account) reservation(config *server.StreamConfig, bytes int64) int64 {
	if a.tiered {
		return bytes
	}
	replicas := int64(replicasOf(config))
	if bytes > math.MaxInt64/replicas {
		return math.MaxInt64
	}
	return replicas * bytes
}

func addSaturated(a, b int64) int64 {
	if a > math.MaxInt64-b {
		return math.MaxInt64
	}
	return a + b
}

// MaxConsumers returns how many consumers a stream may have, or 0 for no limit, when it gets one with so
// many replicas. The limit of a tier is not included, because it does not count all consumers.
func (a *Account) MaxConsumers(config *server.StreamConfig, replicas int) int {
	limits, _ := a.LimitsFor(replicas)
	most := max(config.MaxConsumers, 0)
	if limit := limits.MaxConsumers; !a.tiered && limit > 0 && (most == 0 || limit < most) {
		most = limit
	}
	if most == 0 && limits.MaxConsumers <= 0 {
		most = max(a.limits.DefaultMaxConsumers, 0)
	}
	return most
}
