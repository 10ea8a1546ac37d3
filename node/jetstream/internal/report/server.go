package report

import (
	"fmt"
	"maps"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// reportStatsz reports the current statistics of the server. Most of them come from the NATS server.
func (rs *Service) reportStatsz(q *query) {
	var asked server.StatszEventOptions
	if !rs.accepts(q, &asked, &asked.EventFilterOptions) {
		return
	}
	inspect(rs, q, readStats, func(stats *server.ServerStats) {
		stats.JetStream = rs.describeJetStream()
		stats.JetStream.Config.StoreDir = ""
		if meta := stats.JetStream.Meta; meta != nil && !rs.leadsCluster() {
			meta.Replicas = nil // as in JetStream, only the leader lists them
		}
		rs.sendReport(q, &server.ServerStatsMsg{Server: *q.info, Stats: *stats})
	})
}

// readStats collects the data that sendStatsz of the NATS server sends, except for JetStream.
func readStats(s *server.Server) (*server.ServerStats, error) {
	v, err := s.Varz(nil)
	if err != nil {
		return nil, err
	}
	routes, err := s.Routez(nil)
	if err != nil {
		return nil, err
	}
	gateways, err := s.Gatewayz(nil)
	if err != nil {
		return nil, err
	}
	stats := &server.ServerStats{
		Start: v.Start, Mem: v.Mem, Cores: v.Cores, CPU: v.CPU, MemLimit: v.MemLimit, MaxProcs: v.MaxProcs,
		Connections: v.Connections, TotalConnections: v.TotalConnections, NumSubs: v.Subscriptions,
		Sent: dataStats(v.OutMsgs, v.OutBytes), SentToClients: dataStats(v.OutClientMsgs, v.OutClientBytes),
		Received: dataStats(v.InMsgs, v.InBytes), ReceivedFromClients: dataStats(v.InClientMsgs, v.InClientBytes),
		SlowConsumers: v.SlowConsumers, StaleConnections: v.StaleConnections, StalledClients: v.StalledClients,
		StaleConnectionStats: v.StaleConnectionStats,
		ActiveAccounts:       int(s.NumActiveAccounts()), ActiveServers: 1 + s.TrackedRemoteServers(),
	}
	if slow := v.SlowConsumersStats; slow != nil && *slow != (server.SlowConsumersStats{}) {
		stats.SlowConsumersStats = slow
	}
	for _, r := range routes.Routes {
		stats.Routes = append(stats.Routes, &server.RouteStat{
			ID: r.Rid, Name: r.RemoteName, Pending: r.Pending, Sent: dataStats(r.OutMsgs, r.OutBytes), Received: dataStats(r.InMsgs, r.InBytes),
		})
	}
	for _, name := range slices.Sorted(maps.Keys(gateways.OutboundGateways)) {
		stat := &server.GatewayStat{Name: name, NumInbound: len(gateways.InboundGateways[name])}
		if out := gateways.OutboundGateways[name].Connection; out != nil {
			stat.ID, stat.Sent = out.Cid, dataStats(out.OutMsgs, out.OutBytes)
		}
		for _, in := range gateways.InboundGateways[name] {
			if in.Connection != nil {
				stat.Received.Msgs += in.Connection.InMsgs
				stat.Received.Bytes += in.Connection.InBytes
			}
		}
		stats.Gateways = append(stats.Gateways, stat)
	}
	return stats, nil
}

func dataStats(messages, bytes int64) (stats server.DataStats) {
	stats.Msgs, stats.Bytes = messages, bytes
	return stats
}

// reportVarz reports the configuration and the statistics of the server.
func (rs *Service) reportVarz(q *query) {
	var asked server.VarzEventOptions
	if !rs.accepts(q, &asked, &asked.EventFilterOptions) {
		return
	}
	inspect(rs, q, func(s *server.Server) (*server.Varz, error) {
		varz, err := s.Varz(&asked.VarzOptions)
		if err == nil {
			varz.Leafs, err = countLeafs(s, "")
		}
		return varz, err
	}, func(varz *server.Varz) {
		varz.JetStream = *rs.describeJetStream()
		rs.respond(q, varz)
	})
}

// describeJetStream describes the node's JetStream configuration and usage, and the cluster.
func (rs *Service) describeJetStream() *server.JetStreamVarz {
	stats := server.JetStreamStats{API: rs.allAPIStats()}
	for _, a := range rs.reportedAccounts() {
		memory, store := a.Stored()
		stats.Memory, stats.Store = stats.Memory+memory, stats.Store+store
		memory, store = a.Reserved()
		stats.ReservedMemory, stats.ReservedStore = stats.ReservedMemory+memory, stats.ReservedStore+store
		stats.Accounts++
	}
	return &server.JetStreamVarz{
		Config: rs.storage(), Stats: &stats, Limits: rs.jetStreamLimits(), Meta: describeMeta(rs.Node.Cluster(), rs.Members()),
	}
}

// storage returns the JetStream configuration for reports.
func (rs *Service) storage() *server.JetStreamConfig {
	config := rs.host.Storage
	config.Domain = rs.Domain
	return &config
}

func (rs *Service) jetStreamLimits() *server.JSLimitOpts {
	limits := &rs.Limits
	all := &server.JSLimitOpts{MaxRequestBatch: limits.MaxRequestBatch, MaxAckPending: limits.MaxAckPending, Duplicates: limits.Duplicates}
	for _, o := range rs.host.Peers() {
		if allowed := o.Allowed; allowed != nil { // the system account may use nothing
			all.DefaultMaxConsumers = allowed.DefaultMaxConsumers
		}
	}
	return all
}

// allAPIStats counts the API requests that this node has served for all accounts.
func (rs *Service) allAPIStats() server.JetStreamAPIStats {
	all := server.JetStreamAPIStats{Level: server.JSApiLevel}
	for _, o := range rs.host.Peers() {
		stats := o.API.Stats()
		all.Total, all.Errors = all.Total+stats.Total, all.Errors+stats.Errors
	}
	return all
}

// reportAccountz lists the accounts of the server, or describes one.
func (rs *Service) reportAccountz(q *query) {
	var asked server.AccountzEventOptions
	if !rs.accepts(q, &asked, &asked.EventFilterOptions) {
		return
	}
	rs.inspectAccounts(q, &asked.AccountzOptions, func(accounts *server.Accountz) { rs.respond(q, accounts) })
}

// inspectAccounts gets account data from the NATS server, and adds whether the account has JetStream.
func (rs *Service) inspectAccounts(q *query, asked *server.AccountzOptions, answer func(*server.Accountz)) {
	inspect(rs, q, func(s *server.Server) (*server.Accountz, error) {
		accounts, err := s.Accountz(asked)
		if err == nil && accounts.Account != nil {
			accounts.Account.LeafCnt, err = countLeafs(s, asked.Account)
		}
		return accounts, err
	}, func(accounts *server.Accountz) {
		if one := accounts.Account; one != nil {
			one.JetStream = rs.servesAccount(one.AccountName)
		}
		answer(accounts)
	})
}

// reportAccountInfo describes an account.
func (rs *Service) reportAccountInfo(q *query) {
	var asked server.AccInfoEventOptions
	if !rs.accepts(q, &asked, &asked.EventFilterOptions) {
		return
	}
	rs.inspectAccounts(q, &server.AccountzOptions{Account: q.account}, func(accounts *server.Accountz) { rs.respond(q, accounts.Account) })
}

// servesAccount reports whether an account of the NATS server has JetStream here.
func (rs *Service) servesAccount(name string) bool {
	return slices.Contains(rs.Served, wire.MachineAccount(name))
}

const (
	healthy     = "ok"
	unavailable = "unavailable"
	notFound    = 404
)

// reportHealthz reports whether the server is usable and its state is up to date.
func (rs *Service) reportHealthz(q *query) {
	var asked server.HealthzEventOptions
	if !rs.accepts(q, &asked, &asked.EventFilterOptions) {
		return
	}
	first := asked.HealthzOptions
	first.JSServerOnly = true // the NATS server checks only the request and its connections
	inspect(rs, q, func(s *server.Server) (*server.HealthStatus, error) { return s.Healthz(&first), nil }, func(status *server.HealthStatus) {
		enabledOnly := asked.JSEnabledOnly || asked.JSEnabled //lint:ignore SA1019 old clients say it so
		if status.Status == healthy && !asked.JSServerOnly && !enabledOnly {
			rs.checkHealth(status, &asked.HealthzOptions)
		}
		rs.respond(q, status)
	})
}

// checkHealth makes the checks that healthz of the NATS server makes in a cluster: the node follows a
// leader, and has the stream and the consumer that the request names.
func (rs *Service) checkHealth(status *server.HealthStatus, asked *server.HealthzOptions) {
	complain := func(e server.HealthzError) {
		if asked.Details {
			status.Errors = append(status.Errors, e)
			status.Status = "error"
		} else {
			status.Status, status.Error = unavailable, e.Error
		}
	}
	cluster := rs.Node.Cluster()
	switch {
	case cluster != nil && cluster.Leader == "":
		status.StatusCode = 503
		complain(server.HealthzError{Type: server.HealthzErrorJetStream, Error: "JetStream has not established contact with a meta leader"})
		return
	case !rs.host.Current():
		status.StatusCode = 503
		complain(server.HealthzError{Type: server.HealthzErrorJetStream, Error: "JetStream is not current with the meta leader"})
		return
	case asked.JSMetaOnly || asked.Account == "":
		return
	}
	account := rs.Machine.Account(wire.MachineAccount(asked.Account))
	stream := account.Stream(asked.Stream)
	e := server.HealthzError{Type: server.HealthzErrorAccount, Account: asked.Account}
	switch {
	case account.StreamCount() == 0:
		e.Error = fmt.Sprintf("JetStream account %q not found", asked.Account)
	case asked.Stream != "" && stream == nil:
		e.Type, e.Stream = server.HealthzErrorStream, asked.Stream
		e.Error = fmt.Sprintf("JetStream stream %q not found on account %q", asked.Stream, asked.Account)
	case asked.Stream != "" && asked.Consumer != "" && stream.Consumer(asked.Consumer) == nil:
		e.Type, e.Stream, e.Consumer = server.HealthzErrorConsumer, asked.Stream, asked.Consumer
		e.Error = fmt.Sprintf("JetStream consumer %q not found for stream %q on account %q", asked.Consumer, asked.Stream, asked.Account)
	default:
		return
	}
	status.StatusCode = notFound
	complain(e)
}
