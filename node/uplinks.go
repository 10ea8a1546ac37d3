package node

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// uplinkInterval is the pause between two counts of the server's uplinks.
const uplinkInterval = 250 * time.Millisecond

// uplinkWatch counts this member's connections to hubs, and the members report their counts to each other.
// Deliveries to a hub's clients, and the site's mirrors and sources of a hub's streams, need the leader's
// own connection, so a leader gives way to a member with more. The watch belongs to the loop.
type uplinkWatch struct {
	count     int
	counting  bool
	countedAt time.Time
}

// watchUplinks runs on each tick, with the new status.
func (n *Node) watchUplinks(s *Status) {
	w := &n.uplinks
	_, migrates := n.links.MigrateDelay()
	if srv := n.server; srv != nil && len(s.Members) > 1 && migrates && !w.counting && time.Since(w.countedAt) >= uplinkInterval {
		count := 0
		w.counting = true
		n.inspectServer(func(*server.Server) { count = srv.Uplinks() }, func() {
			w.count, w.counting, w.countedAt = count, false, time.Now()
		})
	}
}

// uplinksOf implements member.Options.Uplinks.
func (n *Node) uplinksOf(name string) int {
	if name == n.config.Name {
		return n.uplinks.count
	}
	report, _ := n.peers.exchange.Of(name)
	return report.Uplinks
}
