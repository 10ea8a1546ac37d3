package api

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// LimitAccount proposes the account limits of this node's configuration, unless they are in force
// already. A new leader calls it before it serves requests.
func (a *Service) LimitAccount() {
	allowed := a.allowed
	if allowed == nil {
		allowed = &machine.DefaultLimits
	}
	if a.system || a.account.Limits() == *allowed {
		return
	}
	a.logger.Info("applying the account limits from this node's configuration", "account", a.accountName, "limits", *allowed)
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
	stats.Limits = a.account.Limits().JetStreamAccountLimits
	stats.Memory, stats.Store = a.account.Usage()
	stats.ReservedMemory, stats.ReservedStore = a.account.Reserved()
	stats.Streams, stats.Consumers = a.account.StreamCount(), a.account.ConsumerCount()
	return stats
}

// Stats counts the requests to the account's API since the node started.
func (a *Service) Stats() server.JetStreamAPIStats {
	return server.JetStreamAPIStats{Level: server.JSApiLevel, Total: a.responses, Errors: a.failures}
}
