package reach

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
)

// routelessSeconds is how long a linked member may lack a route. The NATS servers dial each other only
// once both run.
const routelessSeconds = 10

// pendingTicks is the pause between two checks while a route is pending. Until a check finds the route,
// this member ranks below the others as a successor.
const pendingTicks = 5 // 100 ms

// RoutesConfig is what Routes needs.
type RoutesConfig struct {
	Peers     *frame.Peers
	Ticks     *tick.Counter
	Logger    *slog.Logger
	Bus       Bus               // of any account, because all share one NATS server; nil if there is none
	Addresses map[string]string // the route address of each member, for messages to operators
	IsLinked  func(name string) bool
}

// Routes notices linked members whose NATS server has no route to this member's server. Clients
// do not notice a missing route while a third member leads, so package fitness counts them.
type Routes struct {
	cfg     RoutesConfig
	routed  []string       // the members, linked or not, that had a route at the last check
	missing map[string]int // seconds for which the route to a linked member has been missing
}

// NewRoutes returns a Routes that misses no route yet.
func NewRoutes(cfg RoutesConfig) *Routes {
	return &Routes{cfg: cfg, missing: make(map[string]int)}
}

// SetAccounts takes the bus of one of the accounts, if there is any.
func (r *Routes) SetAccounts(accounts []Account) {
	if len(accounts) > 0 {
		r.cfg.Bus = accounts[0].Bus
	}
}

// Tick checks the routes once a second, and more often while one is pending.
func (r *Routes) Tick() {
	switch {
	case r.cfg.Bus == nil:
	case r.cfg.Ticks.Every(tick.PerSecond):
		r.report(r.check())
	case r.cfg.Ticks.Every(pendingTicks) && slices.ContainsFunc(r.cfg.Peers.Members, r.Pending):
		r.check()
	}
}

// check asks the NATS server for its routes, and returns the linked members that have none.
func (r *Routes) check() []string {
	unrouted := r.cfg.Bus.Unrouted(r.cfg.Peers.Members...)
	r.routed = slices.DeleteFunc(append(r.routed[:0], r.cfg.Peers.Members...), func(name string) bool { return slices.Contains(unrouted, name) })
	unrouted = slices.DeleteFunc(slices.Clone(unrouted), func(name string) bool { return !r.cfg.IsLinked(name) })
	maps.DeleteFunc(r.missing, func(name string, _ int) bool { return !slices.Contains(unrouted, name) })
	return unrouted
}

// report counts one more second for each missing route. It logs a route once, when it is overdue.
func (r *Routes) report(unrouted []string) {
	for _, name := range unrouted {
		r.missing[name]++
		if r.missing[name] == routelessSeconds {
			r.cfg.Logger.Warn(r.Problem(name))
		}
	}
}

// Routed reports whether the NATS server had a route to a member at the last check.
func (r *Routes) Routed(name string) bool { return slices.Contains(r.routed, name) }

func (r *Routes) lacks(name string) bool {
	return r.cfg.Bus != nil && r.cfg.IsLinked(name) && !r.Routed(name)
}

// Pending reports whether the route to a linked member is missing, and may still come up.
func (r *Routes) Pending(name string) bool {
	return r.lacks(name) && r.missing[name] < routelessSeconds
}

// Lacking returns the number of linked members to which there is no route now.
func (r *Routes) Lacking() (count int) {
	for _, name := range r.cfg.Peers.Members {
		if r.lacks(name) {
			count++
		}
	}
	return count
}

// Problem describes the missing route to a linked member, its effect and the remedy. It returns ""
// if the route is not missing.
func (r *Routes) Problem(name string) string {
	if r.missing[name] < routelessSeconds {
		return ""
	}
	return fmt.Sprintf("no route between the NATS servers of %s and %s: while one of them is the leader, clients of the other get no responses; check that %s can reach the routes address of %s, %s",
		r.cfg.Peers.Self, name, r.cfg.Peers.Self, name, r.cfg.Addresses[name])
}
