package natsembed

import (
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// defaultMigrateDelay is how long a leader may have fewer uplinks than another member. The servers of a
// site dial a restarted hub up to two seconds apart, which should not move the leadership.
const defaultMigrateDelay = 2 * time.Second

// MigrateDelay returns how long a leader may have fewer uplinks than another member before it hands the
// leadership over. It returns false if it never does: the server has no leaf nodes, or each of its
// remotes sets jetstream_cluster_migrate to false.
func (ls *Links) MigrateDelay() (delay time.Duration, migrates bool) {
	in := ls.included
	for _, remote := range in.remotes {
		if d := remote.JetStreamClusterMigrateDelay; d > 0 && (delay == 0 || d < delay) {
			delay = d
		}
	}
	if delay == 0 {
		delay = defaultMigrateDelay
	}
	if len(in.remotes) == 0 {
		return delay, in.options.LeafNode.Port != 0 // a hub may dial this site
	}
	return delay, in.stayingRemotes < len(in.remotes)
}

// stayingRemotes counts the remotes of a leafnodes block that switch migration off. The server's options
// do not tell them from those that say nothing.
func stayingRemotes(block any) (count int) {
	remotes, _ := setting(block, "remotes").([]any)
	for _, remote := range remotes {
		if setting(remote, "jetstream_cluster_migrate") == false || setting(remote, "js_cluster_migrate") == false {
			count++
		}
	}
	return count
}

// Uplinks counts the server's open connections to hubs. A server passes nothing between its routes and
// its uplinks, so the leader reaches a hub only over its own. The call may wait for the server.
func (s *Server) Uplinks() (count int) {
	report, err := s.nats.Leafz(nil)
	if err != nil {
		return 0
	}
	var own []string
	for _, link := range s.links.all() {
		for _, remote := range link.Remotes() {
			own = append(own, remote.URLs[0].Host)
		}
	}
	isUplink := func(leaf *server.LeafInfo) bool {
		return leaf.IsSpoke && !slices.Contains(own, net.JoinHostPort(leaf.IP, strconv.Itoa(leaf.Port)))
	}
	for _, leaf := range report.Leafs {
		if isUplink(leaf) {
			count++
		}
	}
	return count
}
