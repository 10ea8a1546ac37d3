package reach

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
)

const (
	// routelessSeconds is how long a linked member may lack a route. The NATS servers dial each
	// other only once both run.
	routelessSeconds = 10
	// reportSeconds later, the member at the other end has reported that it lacks the route too.
	reportSeconds = 2
)

// RoutesConfig is what Routes needs.
type RoutesConfig struct {
	Peers     *frame.Peers
	Ticks     *tick.Counter
	Logger    *slog.Logger
	Bus       Bus               // of any account, because all share one NATS server; nil if there is none
	Addresses map[string]string // the route address of each member, for messages to operators
	// IsLinked reports whether a member is linked, and Stores whether it stores new entries.
	IsLinked, Stores func(name string) bool
	// Resign hands the leadership to a member that suits.
	Resign func(cause string, suits func(name string) bool)
}

// Routes notices linked members whose NATS server has no route to this member's server. Clients
// do not notice a missing route while a third member leads. So a leader that lacks routes resigns
// in favour of a member that lacks fewer.
type Routes struct {
	cfg      RoutesConfig
	missing  map[string]int // seconds for which the route to a linked member has been missing
	reported map[string]int // the number of routes that each linked member lacks
}

// NewRoutes returns a Routes that misses no route yet.
func NewRoutes(cfg RoutesConfig) *Routes {
	return &Routes{cfg: cfg, missing: make(map[string]int), reported: make(map[string]int)}
}

// SetAccounts takes the bus of one of the accounts, if there is any.
func (r *Routes) SetAccounts(accounts []Account) {
	if len(accounts) > 0 {
		r.cfg.Bus = accounts[0].Bus
	}
}

// Tick checks the routes once a second, and reports the number of missing ones.
func (r *Routes) Tick(serving bool) {
	if !r.cfg.Ticks.Every(tick.PerSecond) || r.cfg.Bus == nil {
		return
	}
	var linked []string
	for _, name := range r.cfg.Peers.Members {
		if r.cfg.IsLinked(name) {
			linked = append(linked, name)
		}
	}
	unrouted := r.cfg.Bus.Unrouted(linked...)
	maps.DeleteFunc(r.missing, func(name string, _ int) bool { return !slices.Contains(unrouted, name) })
	lacking, reportsAreIn := 0, false
	for _, name := range unrouted {
		if r.missing[name]++; r.missing[name] == routelessSeconds {
			r.cfg.Logger.Warn(r.Problem(name))
		}
		if r.missing[name] >= routelessSeconds {
			lacking++
		}
		reportsAreIn = reportsAreIn || r.missing[name] >= routelessSeconds+reportSeconds
	}
	r.cfg.Peers.Broadcast(frame.Routes, []byte{byte(lacking)})
	better := func(name string) bool { return r.cfg.Stores(name) && r.reported[name] < lacking }
	if reportsAreIn && serving && slices.ContainsFunc(linked, better) {
		r.cfg.Resign("a missing route leaves the clients of a member without responses, and another member has more routes", better)
	}
}

// Receive takes the body of a frame.Routes.
func (r *Routes) Receive(from string, body []byte) error {
	if len(body) != 1 {
		return errors.New("decode route report: malformed")
	}
	r.reported[from] = int(body[0])
	return nil
}

// Unlinked forgets the report of a member whose link is lost.
func (r *Routes) Unlinked(name string) { delete(r.reported, name) }

// Problem describes the missing route to a linked member, its effect and the remedy. It returns ""
// if the route is not missing.
func (r *Routes) Problem(name string) string {
	if r.missing[name] < routelessSeconds {
		return ""
	}
	return fmt.Sprintf("no route between the NATS servers of %s and %s: while one of them is the leader, clients of the other get no responses; check that %s can reach the routes address of %s, %s",
		r.cfg.Peers.Self, name, r.cfg.Peers.Self, name, r.cfg.Addresses[name])
}
