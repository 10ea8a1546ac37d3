package api

import (
	"cmp"
	"encoding/json"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// SetLimits replaces Deps.Limits and Deps.Allowed, and reports whether the latter has changed.
func (a *Service) SetLimits(limits machine.Limits, allowed *machine.AccountLimits) (changed bool) {
	before := *a.configuredLimits()
	a.limits, a.allowed = limits, allowed
	return before != *a.configuredLimits()
}

func (a *Service) configuredLimits() *machine.AccountLimits {
	return cmp.Or(a.allowed, &machine.DefaultLimits)
}

// LimitAccount proposes the account limits of this node's configuration, unless they are in force
// already. A new leader calls it before it serves requests.
func (a *Service) LimitAccount() {
	if !a.system && a.account.Limits() != *a.configuredLimits() {
		a.ProposeLimits()
	}
}

// ProposeLimits proposes the configured limits even if they are in force, because others may be in flight.
func (a *Service) ProposeLimits() {
	allowed := a.configuredLimits()
	var shown any = allowed.JetStreamAccountLimits
	if allowed.Tiers != (machine.Tiers{}) {
		tiers, _ := json.Marshal(allowed.Tiers) // of numbers
		shown = string(tiers)
	}
	a.logger.Info("applying the account limits from this node's configuration", "account", a.accountName, "limits", shown)
	a.batcher.MakeRoom(frontend.CommandOverhead)
	a.batcher.Builder().LimitAccount(allowed)
	a.batcher.NoWaiter()
}

// accountInfo responds with the account's usage and limits.
func (a *Service) accountInfo(r *call) any {
	resp := &server.JSApiAccountInfoResponse{ApiResponse: wire.ResponseOf(server.JSApiAccountInfoResponseType)}
	if wire.RequiresHigherLevel(r.Header) {
		resp.Error = server.NewJSRequiredApiLevelError()
		return resp
	}
	stats := a.accountStats()
	resp.JetStreamAccountStats = &stats
	return resp
}

// accountStats returns the account's usage and limits.
func (a *Service) accountStats() server.JetStreamAccountStats {
	stats := server.JetStreamAccountStats{Domain: a.domain, API: a.Stats()}
	if stats.Tiers = a.account.TierStats(); stats.Tiers == nil {
		stats.Limits = a.account.Limits().JetStreamAccountLimits
	}
	stats.Memory, stats.Store = a.account.Usage()
	stats.ReservedMemory, stats.ReservedStore = a.account.Reserved()
	stats.Streams, stats.Consumers = a.account.StreamCount(), a.account.ConsumerCount()
	return stats
}

// Stats counts the requests to the account's API since the node started.
func (a *Service) Stats() server.JetStreamAPIStats {
	return server.JetStreamAPIStats{Level: server.JSApiLevel, Total: a.responses, Errors: a.failures}
}
