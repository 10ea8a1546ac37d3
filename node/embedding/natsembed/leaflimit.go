package natsembed

import (
	"cmp"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/reserved"
	"holdfast/node/nats/natsprivate"
)

// An account may limit its leaf connections, and to the server the links are such connections. So the account
// gets an allowance for the links of all members. A member's links count only once its report has arrived. It may be
// down, or its first report may have come before the routes, and leaf nodes would take the place of its links.
//
// Servers report their counts of leaf connections to each other. If the total exceeds the limit, a server closes
// that many of its own: first those of leaf nodes, then the links. The leaf nodes of other servers may exceed the
// limit by themselves. The allowance then grows by that excess, before the server acts on the report, so that it
// keeps its links. It still refuses new leaf nodes, except for a moment after the excess has fallen.
// All members should have the same limit.

// noLeafLimit is an allowance above any number of leaf connections.
const noLeafLimit = 1 << 24

// liftLeafLimit keeps the server from applying a limit that is about to change, until the keeper has seen it.
func liftLeafLimit(account *server.Account) (restore func()) {
	natsprivate.AllowLeafs(account, noLeafLimit)
	return func() { natsprivate.AllowLeafs(account, -noLeafLimit) }
}

// limitLeafs gives the link's account the allowance that it needs now.
func (k *keeper) limitLeafs(l *accountLink) {
	if l.account == nil {
		return
	}
	own := len(slices.DeleteFunc(l.Remotes(), func(r *server.RemoteLeafOpts) bool { return r.LocalAccount != l.name }))
	ways := k.plan.ways
	k.allowances.set(l.account, linkCounts{own: own, servers: k.servers, onlyLinks: !ways.leafPort && !ways.uplinks})
}

// watchLeafLimits follows the counts of leaf connections at other servers, until this one stops.
func (k *keeper) watchLeafLimits(srv *server.Server) {
	if system, self := srv.SystemAccount(), srv.ID(); system != nil {
		natsprivate.Preview(system, []string{"$SYS.SERVER.ACCOUNT.*.CONNS", reserved.ServerInbox + self}, func(message []byte) {
			var report server.AccountNumConns
			if json.Unmarshal(message, &report) == nil && report.Server.ID != self {
				k.allowances.expect(natsprivate.Loaded(srv, report.Account), &report)
			}
		})
	}
	go k.links.repeat(func() time.Duration {
		k.allowances.adjustAll() // counts also fall, and servers go away
		return watchInterval
	})
}

// allowances holds the allowance of each account with a link. It has its own lock, because a route must not wait
// for the keeper.
type allowances struct {
	mu        sync.Mutex
	byAccount map[*server.Account]*allowance
}

// linkCounts describes the links of an account.
type linkCounts struct {
	own       int  // the links of this server, and of each other one
	servers   int  // the members, with this one
	onlyLinks bool // this server has no other leaf connections, so there is nothing to limit
}

// counted returns how many of the account's leaf connections this server must take for links.
func (c linkCounts) counted(account *server.Account) int {
	if c.onlyLinks {
		return noLeafLimit
	}
	return c.own * min(c.servers, 1+natsprivate.ServersWithLeafs(account))
}

// allowance counts leaf connections.
type allowance struct {
	links   linkCounts
	granted int // beyond the account's limit
	// The server queues reports, so an older one can hide a newer count for a moment. What a report needs
	// therefore stays granted until this time.
	held      int
	heldUntil time.Time
}

func (all *allowances) set(account *server.Account, links linkCounts) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byAccount == nil {
		all.byAccount = map[*server.Account]*allowance{}
	}
	a := cmp.Or(all.byAccount[account], &allowance{})
	all.byAccount[account], a.links = a, links
	a.adjust(account)
}

func (all *allowances) remove(account *server.Account) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if a, found := all.byAccount[account]; found {
		natsprivate.AllowLeafs(account, -a.granted)
		delete(all.byAccount, account)
	}
}

// expect prepares an account for a report that the server is about to get.
func (all *allowances) expect(account *server.Account, report *server.AccountNumConns) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if a, found := all.byAccount[account]; found {
		a.granted += natsprivate.RaiseLeafCount(account, report.Server.ID, report.LeafNodes)
		if needed := a.adjust(account); needed == a.granted {
			a.held, a.heldUntil = needed, time.Now().Add(watchInterval)
		}
	}
}

func (all *allowances) adjustAll() {
	all.mu.Lock()
	defer all.mu.Unlock()
	for account, a := range all.byAccount {
		a.adjust(account)
	}
}

// adjust grants an account what it needs now, or what is still held if that is more.
func (a *allowance) adjust(account *server.Account) (needed int) {
	needed = a.links.counted(account)
	if limit := account.MaxActiveLeafNodes(); limit != jwt.NoLimit {
		elsewhere := account.NumRemoteLeafNodes() + a.granted
		for elsewhere < -noLeafLimit/2 { // the limit is lifted for a moment
			elsewhere += noLeafLimit
		}
		needed = max(needed, a.links.own+elsewhere-limit)
	}
	if time.Now().After(a.heldUntil) {
		a.held = 0
	}
	if grant := max(needed, a.held); grant != a.granted {
		natsprivate.AllowLeafs(account, grant-a.granted)
		a.granted = grant
	}
	return needed
}
