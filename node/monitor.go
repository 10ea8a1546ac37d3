package node

import (
	"context"
	"net/http"
	"time"

	"holdfast/node/internal/activity"
	"holdfast/node/internal/admin"
	"holdfast/node/internal/backup"
	"holdfast/node/internal/inventory"
	"holdfast/node/internal/metrics"
	"holdfast/node/internal/natsembed"
	"holdfast/node/internal/statuspage"
	"holdfast/node/machine"
	"holdfast/protocol"
	"holdfast/wal"
)

// observer holds the measurements behind the metrics and the status page.
type observer struct {
	meter   *activity.Meter
	history activity.History

	// The loop owns these fields.
	work   activity.Sample // of the last second
	second int64           // of the uptime, at the last sample
}

// addRoutes adds the metrics, the status page and backups to the monitor.
func (n *Node) addRoutes(monitor *admin.Monitor) {
	taker := inventory.NewTaker(func(ctx context.Context, visit func(*machine.Machine)) error {
		return n.callWithin(ctx, func() { visit(n.member.Machine()) })
	})
	monitor.Handle("GET /metrics", metrics.Handler(metrics.Sources{
		Version: Version, Status: n.board.Status, Totals: n.observer.meter.Totals, Inventory: taker.Take, Copies: n.upkeep.listedSources,
	}))
	statuspage.Register(monitor.Handle, statuspage.Sources{
		Status: n.board.Status, StartState: n.board.StartState, History: n.observer.history.Points, Inventory: taker.Take,
	})
	var backups http.Handler = backup.NewHandler(n.beginBackup, n.logger)
	if n.keys.Current != nil {
		backups = backup.RequireConsent(backups)
	}
	monitor.HandleForOperator("GET "+backup.Path, backups)
}

// serveNATSPages puts JetStream's reports on the node's monitor and on that of the NATS server.
func (n *Node) serveNATSPages(srv *natsembed.Server) error {
	if !n.links.HasJetStream() { // the server's own pages are right: JetStream is off
		n.monitor.ServeNATSPages(srv.NATS(), nil)
		return nil
	}
	n.monitor.ServeNATSPages(srv.NATS(), n.report)
	return admin.ServeJetStreamPages(srv.NATS(), srv.MonitorBasePath(), n.report)
}

// recordHistory adds a point to the history with the first status of each second. A follower
// records the leader's rates, so that every node's page shows the cluster.
func (n *Node) recordHistory(s *Status) {
	o := &n.observer
	if second := int64(s.UptimeSeconds); second > o.second {
		point := activity.Point{Time: int64(s.UptimeSeconds * 1000)}
		o.second = second
		o.work, point.Sync = o.meter.Sample()
		if point.Sample = o.work; s.Leader != s.Name {
			point.Sample = n.peers.reportOf(s.Leader, s).Work
		}
		o.history.Add(point)
	}
}

// timedStore reports the duration of each successful commit.
type timedStore struct {
	*wal.Store
	meter *activity.Meter
}

func (s timedStore) Commit(writes ...*protocol.Write) error {
	begin := time.Now()
	err := s.Store.Commit(writes...)
	if err == nil {
		s.meter.Synced(time.Since(begin))
	}
	return err
}
