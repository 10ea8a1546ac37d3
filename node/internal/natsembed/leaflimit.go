package natsembed

import (
	"slices"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/natsprivate"
)

// An account may limit its leaf connections, and to the server the links are such connections. So the account
// gets an allowance for the links of all members.
//
// Servers report their counts of leaf connections to each other. If the total exceeds the limit, a server closes
// that many of its own: first those of leaf nodes, then the links. The leaf nodes of other servers may exceed the
// limit by themselves. The allowance then grows by that excess, so that this server keeps its links. It still
// refuses new leaf nodes.

// noLeafLimit is an allowance above any number of leaf connections.
const noLeafLimit = 1 << 24

// liftLeafLimit keeps the server from applying a limit that is about to change, until the keeper has seen it.
func liftLeafLimit(account *server.Account) (restore func()) {
	natsprivate.AllowLeafs(account, noLeafLimit)
	return func() { natsprivate.AllowLeafs(account, -noLeafLimit) }
}

// allowLeafs sets the allowance of the link's account.
func (l *accountLink) allowLeafs(allowance int) {
	if l.account != nil {
		natsprivate.AllowLeafs(l.account, allowance-l.allowance)
		l.allowance = allowance
	}
}

// limitLeafs gives the link's account the allowance that it needs now.
func (k *keeper) limitLeafs(l *accountLink) {
	if l.account == nil {
		return
	}
	if ways := k.plan.ways; !ways.leafPort && !ways.uplinks { // there is nothing to limit at this server
		l.allowLeafs(noLeafLimit)
		return
	}
	own := len(slices.DeleteFunc(l.Remotes(), func(r *server.RemoteLeafOpts) bool { return r.LocalAccount != l.name }))
	allowance := k.servers * own
	if limit := l.account.MaxActiveLeafNodes(); limit != jwt.NoLimit {
		elsewhere := l.account.NumRemoteLeafNodes() + l.allowance
		for elsewhere < -noLeafLimit/2 { // the limit is lifted for a moment
			elsewhere += noLeafLimit
		}
		allowance = max(allowance, own+elsewhere-limit)
	}
	l.allowLeafs(allowance)
}

// watchLeafLimits follows the counts of leaf connections at other servers, until this one stops.
func (k *keeper) watchLeafLimits() {
	k.links.repeat(func() time.Duration {
		k.mu.Lock()
		defer k.mu.Unlock()
		for _, l := range k.byName {
			if l.account.MaxActiveLeafNodes() != jwt.NoLimit {
				k.limitLeafs(l)
			}
		}
		return watchInterval
	})
}
