package jetstream

import (
	"cmp"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/buffers"
	"holdfast/node/jetstream/internal/env"
	"holdfast/node/jetstream/internal/publish"
	"holdfast/node/jetstream/internal/report"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
	"holdfast/node/serving/rights"
)

// Message is one NATS message, as it comes from the bus.
type Message = frontend.Message

// Node is the part of a member that a Door uses.
type Node = frontend.Node

// Bus is the attachment to the NATS server.
type Bus = wire.Bus

// Queue is the path into the log that the Doors of one node share. The zero Queue is ready for use.
type Queue = frontend.Queue

// BatchLimits bound the atomic and fast-ingest batches that publishers may have open.
type BatchLimits = publish.BatchLimits

// RefusedPrefix is where, in the system account, the NATS server sends the API requests of
// accounts without JetStream.
const RefusedPrefix = wire.RefusedPrefix

// ReportSubjects are the monitoring subjects that the NATS server would answer itself, and that the Door answers instead.
var ReportSubjects = report.Subjects

// MaxQueuedWithin returns Options.MaxQueued for a process that may use memory bytes, so that the
// queue takes at most a quarter of them. It returns 0 for 0, which means unknown.
func MaxQueuedWithin(memory int64) int { return buffers.Publishes.Of(max(memory, 1)) }

// queueGroup is the default of Options.Group.
const queueGroup = "_holdfast_"

// Options configure a Door. A zero number selects the default.
type Options struct {
	Machine *machine.Machine // the caller applies entries to it; the Door only reads it
	Account string           // the machine's name of the account that the Door serves
	// Group is the queue group of the Door's subscriptions. It lets every member subscribe, while
	// each message goes to only one. Accounts that import a subject, and clusters that get it
	// over leaf nodes, use other group names, so they get the message too. Clients
	// must not know the name: in the group they would get the Door's messages.
	Group string
	// System marks the system account of the NATS server.
	System bool
	// Imports are the subjects under which the account imports services of other accounts. The
	// Door is not the only responder there.
	Imports []string
	// Rights has the users whose requests Bus marks with their names.
	Rights rights.Table
	Bus    Bus
	Node   Node
	Logger *slog.Logger
	Random *rand.Rand     // draws names of consumers and identifiers of advisories; required
	Limits machine.Limits // from the node's configuration
	// Allowed are the limits of the account; nil selects machine.DefaultLimits.
	Allowed *machine.AccountLimits
	Domain  string // JetStream domain; empty for none
	// ScopedReplies puts the domain and a hash of the account into the subjects of acks and flow
	// control responses. It is the feature flag js_ack_fc_v2 of nats-server.
	ScopedReplies bool
	// PrefersScopedReplies does the same once the cluster has the level feature.ScopedReplies. Reconfigure can change it.
	PrefersScopedReplies bool
	// ScopedRequests puts the domain, a hash of the account, the origin and its consumer into the reply subjects of
	// the requests of sources and mirrors. It is the feature flag js_api_reply_v2 of nats-server.
	ScopedRequests bool

	Name string // of the node, as advisories and reports show it
	// CountMembers returns the present number of members of the cluster. Nil stands for a single node.
	CountMembers func() int
	// Server returns the identity of the NATS server, or nil while no server runs. If the function
	// is nil, the Door answers no monitoring requests.
	Server func() *server.ServerInfo
	// Inspect calls read with the NATS server on another goroutine, and then done on the Door's
	// goroutine. The Door does not call it while Server returns nil.
	Inspect func(read func(*server.Server), done func())
	// Reload reloads the node's configuration. The Door calls it within Inspect. If it is nil, requests
	// for a reload are refused.
	Reload func() error
	// Served are the machine's names of the accounts that have JetStream.
	Served []string
	// Titles are the names that reports show for those accounts whose own name is a public key.
	Titles map[string]string
	// Storage describes the store in reports, and says whether requests are decoded strictly. A MaxStore above 0
	// also bounds the max_bytes of a stream that discards old messages.
	Storage server.JetStreamConfig
	// DiskBytes returns the size of the store's file system, or 0 if it is unknown. That bounds such a stream too. It may be nil.
	DiskBytes func() int64
	// Queue is shared by the Doors of one node. Nil means that this Door is the only one.
	Queue *Queue
	// Zone finds a time zone by name, as time.LoadLocation does. If it is nil, schedules that name
	// a zone are refused.
	Zone func(name string) (*time.Location, error)

	// MaxPayload bounds the bytes of header and payload of a client's message. Default 1 MiB.
	MaxPayload int
	// MaxAnswer bounds the bytes of a response. A response may be larger than a client's message,
	// because it carries stored messages in base64, or long lists. Default 90 MiB.
	MaxAnswer int
	// MaxInFlight is how many proposed batches may wait for the log, unless the Queue allows more. Default 4.
	MaxInFlight int
	// MaxQueued is how many bytes of batches may wait to be proposed before publishes are refused.
	// Ten times as many may wait if the messages are few and large. The Doors of one Queue share
	// the bound. Default 64 MiB.
	MaxQueued int
	// MaxOutbound is how many bytes the bus may have pending before deliveries stop. Default 16 MiB.
	MaxOutbound int
	Batches     BatchLimits
	// CopyRate returns the cap on sources and mirrors across each leaf connection, in bytes per second in each
	// direction, or 0 for none. It may be nil.
	CopyRate func() int
	// Incomplete reports whether a stream still lacks a declared consumer, and must take no message. It may be nil.
	Incomplete func(*machine.Stream) bool
	// Fenced reports whether a request of an MQTT gateway must be refused. It gets the reply subject, and may be nil.
	Fenced func(reply []byte) bool
}

func (o *Options) setDefaults() {
	o.MaxPayload = cmp.Or(o.MaxPayload, 1<<20)
	o.MaxAnswer = cmp.Or(o.MaxAnswer, 90<<20)
	o.MaxInFlight = cmp.Or(o.MaxInFlight, 4)
	o.MaxQueued = cmp.Or(o.MaxQueued, frontend.DefaultMaxQueued)
	o.MaxOutbound = cmp.Or(o.MaxOutbound, 16<<20)
	o.Batches = publish.WithDefaults(o.Batches, o.MaxQueued)
	o.Group = cmp.Or(o.Group, queueGroup)
	if o.CountMembers == nil {
		o.CountMembers = func() int { return 1 }
	}
	if o.CopyRate == nil {
		o.CopyRate = func() int { return 0 }
	}
	if o.DiskBytes == nil {
		o.DiskBytes = func() int64 { return 0 }
	}
	if o.Incomplete == nil {
		o.Incomplete = func(*machine.Stream) bool { return false }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// settings returns the options that the components read.
func (o *Options) settings() env.Settings {
	return env.Settings{
		AccountName: wire.AccountName(o.Account), System: o.System, Domain: o.Domain, NodeName: o.Name,
		Members: o.CountMembers, ScopedReplies: o.ScopedReplies, Imports: o.Imports, Rights: o.Rights, Served: o.Served, Titles: o.Titles,
		Limits: o.Limits, Allowed: o.Allowed, MaxPayload: o.MaxPayload, MaxResponse: o.MaxAnswer, MaxOutbound: o.MaxOutbound,
		CopyRate: o.CopyRate, Incomplete: o.Incomplete, StoreLimitBytes: o.Storage.MaxStore, DiskBytes: o.DiskBytes, ScopedRequests: o.ScopedRequests,
		PrefersScopedReplies: o.PrefersScopedReplies,
	}
}

// Reconfigure applies the options that may change while a Door runs: Imports, Rights, Limits, Allowed, Storage, Served,
// Titles and MaxPayload. It ignores the others. A leader proposes the account's new limits.
func (d *Door) Reconfigure(next Options) {
	next.setDefaults()
	o, before := &d.options, *d.api.ConfiguredLimits()
	o.Imports, o.Limits, o.Allowed = next.Imports, next.Limits, next.Allowed
	o.Served, o.Titles, o.MaxPayload = next.Served, next.Titles, next.MaxPayload
	o.PrefersScopedReplies = next.PrefersScopedReplies
	o.Storage = next.Storage
	d.reports.SetStorage(o.Storage)
	d.env.FormerRights = o.Rights
	o.Rights = next.Rights
	d.env.Settings = o.settings()
	d.consumers.FollowRights()
	d.readers.FollowRights()
	d.publisher.FollowRights()
	if before != *d.api.ConfiguredLimits() && d.leads() {
		d.api.ProposeLimits()
	}
}

// ReplyScope returns the two tokens by which the long form of an ack's subject names a domain and an account of the NATS server.
func ReplyScope(domain, account string) string { return wire.Scope(domain, account) }

// AckPrefix returns what precedes the stream's name in the subjects of acks now, with its last dot.
func (d *Door) AckPrefix() string {
	if d.env.ScopesReplies() {
		return wire.AckPrefix + wire.Scope(d.env.Domain, d.env.AccountName) + "."
	}
	return wire.AckPrefix
}
