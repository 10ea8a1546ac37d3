package quota

import (
	"math"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/schema"
)

// TierName returns the name of the tier with so many replicas, such as R3.
func TierName(replicas int) string { return "R" + strconv.Itoa(replicas) }

// TiersOf converts limits by the names of their tiers. It leaves out tiers that no stream can be in.
func TiersOf(named map[string]server.JetStreamAccountLimits) (tiers schema.Tiers) {
	for i := range tiers {
		if l, present := named[TierName(i+1)]; present {
			tiers[i] = schema.Tier{
				Present: true, MaxMemory: l.MaxMemory, MaxStore: l.MaxStore, MaxStreams: int64(l.MaxStreams), MaxConsumers: int64(l.MaxConsumers),
				MaxAckPending: int64(l.MaxAckPending), MemoryMaxStreamBytes: l.MemoryMaxStreamBytes, StoreMaxStreamBytes: l.StoreMaxStreamBytes,
				MaxBytesRequired: l.MaxBytesRequired,
			}
		}
	}
	return tiers
}

// Tiered reports whether the account has limits by tier.
func (a *Account) Tiered() bool { return a.tiered }

// LimitsFor returns the limits on a stream or a consumer with so many replicas. It returns false if the
// account has tiers, and not that one.
func (a *Account) LimitsFor(replicas int) (limits server.JetStreamAccountLimits, ok bool) {
	if !a.tiered {
		return a.limits.JetStreamAccountLimits, true
	}
	t := &a.limits.Tiers[tierOf(replicas)]
	count := func(n int64) int { return int(min(max(n, -1), math.MaxInt32)) }
	return server.JetStreamAccountLimits{
		MaxMemory: t.MaxMemory, MaxStore: t.MaxStore, MaxStreams: count(t.MaxStreams), MaxConsumers: count(t.MaxConsumers), MaxAckPending: count(t.MaxAckPending),
		MemoryMaxStreamBytes: t.MemoryMaxStreamBytes, StoreMaxStreamBytes: t.StoreMaxStreamBytes, MaxBytesRequired: t.MaxBytesRequired,
	}, t.Present
}

func tierOf(replicas int) int { return min(max(replicas, 1), schema.MaxReplicas) - 1 }

// sharesLimits reports whether two streams count towards the same limits.
func (a *Account) sharesLimits(one, other *server.StreamConfig) bool {
	return !a.tiered || tierOf(one.Replicas) == tierOf(other.Replicas)
}

// TierUsage returns the bytes of the messages in a tier, multiplied by its replicas.
func (a *Account) TierUsage(replicas int) (memory, store uint64) {
	used := a.usage[tierOf(replicas)]
	return uint64(replicas) * used.memory, uint64(replicas) * used.store
}

// tierHasSpace is HasSpace for an account with tiers.
func (a *Account) tierHasSpace(config *server.StreamConfig, size uint64) bool {
	t := &a.limits.Tiers[tierOf(config.Replicas)]
	limit := t.MaxStore
	if config.Storage == server.MemoryStorage {
		limit = t.MaxMemory
	}
	return t.Present && (limit < 0 || *a.Counter(config)+size <= uint64(limit))
}

// ConsumerReplicas returns the number of replicas that decides the tier of a consumer
// (ConsumerConfig.replicas of the NATS server).
func ConsumerReplicas(config *server.ConsumerConfig, stream *server.StreamConfig) int {
	switch {
	case config.Replicas == 0 && config.Durable == "" && stream.Retention == server.LimitsPolicy:
		return 1
	case config.Replicas <= 0 || config.Replicas > stream.Replicas:
		return replicasOf(stream)
	}
	return config.Replicas
}
