package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/quota"
	"holdfast/node/machine/internal/schema"
)

// Tiers are an account's limits by the number of replicas in a stream's or a consumer's configuration.
// Every member stores every stream all the same.
type Tiers = schema.Tiers

// TiersOf converts limits by the names of their tiers, such as R3. It leaves out tiers above R5.
func TiersOf(named map[string]server.JetStreamAccountLimits) Tiers { return quota.TiersOf(named) }

// TierStats returns the usage and the limits of each tier that has limits or streams. It returns nil for
// an account without tiers.
func (a *Account) TierStats() map[string]server.JetStreamTier {
	if !a.quota.Tiered() {
		return nil
	}
	var tiers [1 + schema.MaxReplicas]server.JetStreamTier
	for _, s := range a.streams {
		t := &tiers[min(max(s.config.Replicas, 1), schema.MaxReplicas)]
		if t.Streams++; s.config.Storage == server.MemoryStorage {
			t.ReservedMemory += uint64(max(s.config.MaxBytes, 0))
		} else {
			t.ReservedStore += uint64(max(s.config.MaxBytes, 0))
		}
		for _, c := range s.Consumers() {
			if !c.Config().Direct {
				tiers[min(quota.ConsumerReplicas(c.Config(), s.config), schema.MaxReplicas)].Consumers++
			}
		}
	}
	stats := map[string]server.JetStreamTier{}
	for replicas := 1; replicas < len(tiers); replicas++ {
		t, present := tiers[replicas], false
		t.Memory, t.Store = a.quota.TierUsage(replicas)
		if t.Limits, present = a.quota.LimitsFor(replicas); present || t.Streams+t.Consumers > 0 {
			stats[quota.TierName(replicas)] = t
		}
	}
	return stats
}

// TierMaxAckPending returns the limit of the tier of a consumer on this stream, or 0 if there is none.
func (s *Stream) TierMaxAckPending(config *server.ConsumerConfig) int {
	q := &s.account.quota
	if !q.Tiered() {
		return 0
	}
	tier, _ := q.LimitsFor(quota.ConsumerReplicas(config, s.config))
	return max(tier.MaxAckPending, 0)
}

// CheckConsumerCount checks that the stream may have one more consumer. The limit of a tier counts the
// stream's consumers in that tier. Others is the number of consumers with one replica that count too, although
// the replicated state does not have them.
func (s *Stream) CheckConsumerCount(config *server.ConsumerConfig, others int) *server.ApiError {
	if !limitable(config) {
		return nil
	}
	q, replicas := &s.account.quota, quota.ConsumerReplicas(config, s.config)
	tier, present := q.LimitsFor(replicas)
	if !present {
		return server.NewJSNoLimitsError()
	}
	if limit := s.maxConsumers(replicas); limit > 0 && s.consumers.limited+others >= limit {
		return server.NewJSMaximumConsumersLimitError()
	}
	if !q.Tiered() || tier.MaxConsumers <= 0 || s.consumers.limited+others < tier.MaxConsumers {
		return nil
	}
	count := 0
	if replicas == 1 {
		count = others
	}
	for _, c := range s.Consumers() {
		if limitable(c.Config()) && quota.ConsumerReplicas(c.Config(), s.config) == replicas {
			count++
		}
	}
	if count >= tier.MaxConsumers {
		return server.NewJSMaximumConsumersLimitError()
	}
	return nil
}
