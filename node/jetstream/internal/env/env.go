// Package env holds the collaborators and settings that the components of one JetStream front end
// share. Each component embeds the same [Env], so a changed setting reaches all of them at once.
package env

import (
	"log/slog"
	"math/rand/v2"
	"time"

	"holdfast/internal/feature"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
	"holdfast/node/serving/rights"
)

// Env is the environment of the components that serve one account. Only package jetstream changes its
// fields.
type Env struct {
	Account *machine.Account
	Machine *machine.Machine
	Node    frontend.Node
	Logger  *slog.Logger
	Random  *rand.Rand

	Bus           wire.Bus // drops messages to reserved subjects
	TrustedBus    wire.Bus // has no guard; only for subjects that no client chose
	ServerBus     wire.Bus // as the node supplied it
	Subscriptions *wire.Subscriptions

	Batcher   *frontend.Batcher
	Requests  *frontend.Requests
	Admission frontend.Admission
	Barriers  *frontend.Barriers
	Reader    *frontend.Reader
	Decoder   request.Decoder

	Settings

	// FormerRights is the table before the last reload. It has permitted the deliveries that were in flight then.
	FormerRights rights.Table

	scratch     []byte // the status that is being built
	nextRefusal int64  // the log's time from which a refused request is logged again
}

// Settings have the meaning that jetstream.Options gives them.
type Settings struct {
	AccountName          string // as the NATS server calls the account
	System               bool   // the account is the system account
	Domain               string
	NodeName             string
	Members              func() int
	ScopedReplies        bool
	PrefersScopedReplies bool
	Imports              []string // subjects of imported services
	Rights               rights.Table
	Served               []string
	Titles               map[string]string
	Limits               machine.Limits
	Allowed              *machine.AccountLimits // nil for machine.DefaultLimits
	MaxPayload           int
	MaxResponse          int
	MaxOutbound          int
	CopyRate             func() int
	Incomplete           func(*machine.Stream) bool

	StoreLimitBytes int64 // 0 or less for none
	DiskBytes       func() int64
	ScopedRequests  bool
}

// Time returns the present date in UTC. Node.Now is for durations only.
func (e *Env) Time() time.Time { return time.Unix(0, e.Machine.Date(e.Node.Now())).UTC() }

// ScopesReplies reports whether the subjects of acks and flow control name the domain now. A finalization or a reload can change that.
func (e *Env) ScopesReplies() bool {
	return e.ScopedReplies || e.PrefersScopedReplies && e.Machine.Level() >= feature.ScopedReplies
}
