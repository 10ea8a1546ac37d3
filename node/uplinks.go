package node

import (
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/replication"
)

// uplinkInterval is the pause between two counts of the server's uplinks.
const uplinkInterval = 250 * time.Millisecond

// uplinkWatch keeps the leadership at a member with the most connections to hubs. Deliveries to a hub's
// clients, and the site's mirrors and sources of a hub's streams, need the leader's own connection. The
// members report their counts to each other. The watch belongs to the loop.
type uplinkWatch struct {
	count     int
	counting  bool
	countedAt time.Time
	behind    time.Time // since when this leader has had fewer uplinks than another member; zero if it has not
}

// watchUplinks runs on each tick, with the new status.
func (n *Node) watchUplinks(s *Status) {
	w := &n.uplinks
	delay, migrates := n.links.MigrateDelay()
	if n.server == nil || len(s.Members) < 2 {
		return
	}
	if srv := n.server; migrates && !w.counting && time.Since(w.countedAt) >= uplinkInterval {
		count := 0
		w.counting = true
		n.inspectServer(func(*server.Server) { count = srv.Uplinks() }, func() {
			w.count, w.counting, w.countedAt = count, false, time.Now()
		})
	}
	hasMore := func(name string) bool { return name != s.Name && n.peers.reportOf(name, s).Uplinks > w.count }
	switch {
	case s.Role != replication.Leader.String() || !slices.ContainsFunc(s.Members, func(m MemberStatus) bool { return hasMore(m.Name) }):
		w.behind = time.Time{}
	case w.behind.IsZero():
		w.behind = time.Now()
	case time.Since(w.behind) >= delay:
		n.member.Resign("another member has more leaf node connections to hubs, and JetStream reaches a hub only through the leader's", hasMore)
	}
}
