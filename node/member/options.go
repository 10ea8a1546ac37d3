package member

import (
	"cmp"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/activity"
	"holdfast/mesh"
	"holdfast/node/machine"
	"holdfast/node/member/internal/upkeep/checkpoint"
	"holdfast/node/mqtt/broker"
	"holdfast/node/serving/rights"
	"holdfast/protocol"
	"holdfast/wal"
)

// Account is an account of the NATS server that has JetStream.
type Account struct {
	Name   string // as the state machine knows it
	Title  string // the name in its JWT; empty without an operator
	Group  string // unique among accounts and clusters
	System bool   // it is the system account
	Bus    Bus    // the attachment to the account; nil: the account was removed
	Limits machine.Limits
	// Allowed is how much the account may use. Nil means machine.DefaultLimits.
	Allowed *machine.AccountLimits
	// Imports are the subjects of the services that it imports from other accounts.
	Imports []string
	// ScopedReplies puts the domain and the account into the subjects of acks (js_ack_fc_v2).
	ScopedReplies bool
	// PrefersScopedReplies does the same once the cluster has the level for it.
	PrefersScopedReplies bool
	// Rights has the users whose requests Bus marks with their names.
	Rights rights.Table
	// ScopedRequests puts the domain and the account into the reply subjects of the requests of sources and mirrors (js_api_reply_v2).
	ScopedRequests bool
}

// Memory is the RAM of this process.
type Memory struct {
	// Limit is what the machine, its container and the control groups allow, in bytes, or 0 if that is unknown.
	Limit int64
	// HoldsStore says that the store is on a RAM disk, whose pages count against Limit.
	HoldsStore bool
}

// Options configure a member.
type Options struct {
	Name    string
	Cluster string
	Members []string          // the names in this node's file; see Member.Relist
	Routes  map[string]string // where the others reach the NATS server of each, by name; for messages to operators
	// Contacts is called with the other processes that the environment has to link with, before
	// the first session begins and whenever they change. It may be nil.
	Contacts func(names []string)
	// Leaving are the members that the file marks as leaving. Members lacks them.
	Leaving []string
	// Visitors is like Contacts, for the processes that get a mesh link but no NATS route; see
	// mesh.Core.Visitors.
	Visitors func(names []string)
	// Reachable reports whether the network is up, so that former members could connect. It is nil if
	// this node has no address that they could know. A node that is alone then starts at once.
	Reachable func() bool
	// Outage returns what the environment knows about a member without a link. It may be nil.
	Outage func(name string) mesh.Outage
	// Continue founds from survivors without asking when a majority is lost.
	Continue bool
	// AvoidLeading makes this member lead only while no other member is as fit; see package fitness.
	AvoidLeading bool
	// Uplinks returns the number of connections to hubs that a member, or this one, has reported. It may
	// be nil. A leader may have fewer than another member for UplinkDelay.
	Uplinks     func(name string) int
	UplinkDelay time.Duration

	Dir         *wal.Dir // its store is closed
	Environment Environment
	// LocalArchive is nil if the member has none.
	LocalArchive LocalArchive
	// Record returns the member's record when a session begins. It is nil if the member keeps none.
	Record func() mesh.Record
	// Levels lets the member take part in upgrades.
	Levels LevelLinks
	// Raised is called with the former and the new level of a store that was too old to serve, once the cluster has raised itself. It may be nil.
	Raised func(from, to int)
	// Flush is for an Environment that lets frames wait. It is called when Raft's frames should
	// leave, before work that may take long. It may be nil.
	Flush func()
	// LacksAccount is called with an account that another member has begun to serve, and this one does not.
	// It must not block. It may be nil.
	LacksAccount func(name string)
	// Definitions are those of this node's file, each for another object; see Member.SetDefinitions.
	Definitions []Definition
	// Accounts are those that have JetStream. The data of other accounts stays in the
	// log, but no client reaches it. Member.SetAccounts changes them.
	Accounts   []Account
	Streaming  *Streaming                                   // nil: NATS Streaming is off
	MQTT       *broker.Setup                                // nil: the member has no MQTT broker
	Domain     string                                       // of JetStream; empty: none
	MaxPayload int                                          // of a client's message, in bytes
	MaxQueued  int                                          // bytes that wait for the log, see jetstream.Options
	IsHeapFull func() bool                                  // if so, no burst of large messages exceeds MaxQueued; may be nil
	CopyRate   func() int                                   // see jetstream.Options
	Batches    batchLimits                                  // of publishers; a jetstream.BatchLimits
	Now        func() int64                                 // the wall clock, nanoseconds since 1970; it may be wrong and jump
	Elapsed    func() int64                                 // nanoseconds since the process began; it never jumps
	Random     func() uint64                                // identifiers and seeds
	Zone       func(name string) (*time.Location, error)    // of schedules; nil: there are none
	Server     func() *server.ServerInfo                    // what the NATS server is called, see jetstream.Options; nil: nobody asks
	Inspect    func(read func(*server.Server), done func()) // has the NATS server read, see jetstream.Options
	Reload     func() error                                 // reloads the node's configuration, see jetstream.Options; may be nil
	Storage    server.JetStreamConfig                       // what reports say about the store; Strict is also for requests
	DiskBytes  func() int64                                 // the size of the store's file system, see jetstream.Options; may be nil
	// Memory is asked for the limit once a second, and is told how many bytes the files of the
	// store and the quarantine take. Nil: memory is not admitted.
	Memory func(storeBytes int64) Memory
	// Restoring is called with the progress of an incoming snapshot, in percent.
	Restoring func(percent uint64)
	// Alive is called again and again while a store that was opened is read, which holds
	// up the loop. It may be nil.
	Alive  func()
	Logger *slog.Logger
	// Archives returns, for each archive, the index above which it needs the log, or zero for the whole log. The
	// member keeps that log as it does for an absent member. It may be nil.
	Archives func() []uint64

	// Applied is called with every entry that the state machine has just applied, before
	// any client gets a response. It must only read the entry. It may be nil.
	Applied func(entry *protocol.Entry)
	Meter   Meter // may be nil

	doing func(activity.Step) // of the Environment, if that is an activity.Recorder

	// CheckpointBytes is how much log is applied between two checkpoints, and
	// CheckpointInterval the pause after which a quiet log gets one too. A checkpoint wears out
	// a flash card more than many small messages. Zero: 12 MiB, 15 minutes.
	CheckpointBytes    int
	CheckpointInterval time.Duration
	// CaptureWork bounds a step of a checkpoint, of which there is one in a tick, in
	// about microseconds. Zero: 2,000.
	CaptureWork int
	// SettleWork bounds what an entry does of large changes, see machine.Options: it has
	// to be the same on all members, always. Zero: what the machine does by itself.
	SettleWork int
	// RewriteSlackBytes is how much the log may take beyond its share of what lives
	// before mostly dead entries are compacted. Zero: 4 MiB.
	RewriteSlackBytes int64
	// HoldBytes is how much dead log is kept for an absent member, so that it needs no
	// snapshot when it returns. Zero: 16 times CheckpointBytes.
	HoldBytes int64
	// CopyChunkBytes is the size of the chunks in which a snapshot is sent.
	// Zero: 512 KiB.
	CopyChunkBytes int
	// QuarantineStores and QuarantineBytes are how much may be quarantined without
	// a warning. Zero: 4, 1 GiB.
	QuarantineStores int
	QuarantineBytes  int64
	// ScrubBytesPerSecond is how fast the store is read in the background to find
	// corruption. Zero turns the scrub off.
	ScrubBytesPerSecond int
	// ScrubInterval is the time from the start of one round of the scrub to the next. Zero: a day.
	ScrubInterval time.Duration
	// FeedBytes bounds the durable entries that the replication core keeps in memory
	// for followers. Zero: 16 MiB.
	FeedBytes int
	// TailBytes bounds the entries that are kept in memory after they were
	// applied. Zero: 32 MiB.
	TailBytes int
	// ReturnMemory is called in the background when an idle member has dropped those entries. It may be nil.
	ReturnMemory func()
}

func (o *Options) complete() {
	if o.Routes == nil {
		o.Routes = map[string]string{}
	}
	if o.Alive == nil {
		o.Alive = func() {}
	}
	if o.Outage == nil {
		o.Outage = func(string) mesh.Outage { return mesh.Outage{} }
	}
	if o.Uplinks == nil {
		o.Uplinks = func(string) int { return 0 }
	}
	if o.Raised == nil {
		o.Raised = func(_, _ int) {}
	}
	o.doing = func(activity.Step) {}
	if recorder, ok := o.Environment.(activity.Recorder); ok {
		o.doing = recorder.Doing
	}
	if o.Meter == nil {
		o.Meter = noMeter{}
	}
	o.CheckpointBytes = cmp.Or(o.CheckpointBytes, checkpoint.DefaultMaxBytes)
	o.CheckpointInterval = cmp.Or(o.CheckpointInterval, checkpoint.DefaultInterval)
	o.CaptureWork = cmp.Or(o.CaptureWork, checkpoint.DefaultCaptureWork)
	o.RewriteSlackBytes = cmp.Or(o.RewriteSlackBytes, 4<<20)
	o.HoldBytes = cmp.Or(o.HoldBytes, 16*int64(o.CheckpointBytes))
	o.CopyChunkBytes = cmp.Or(o.CopyChunkBytes, 512<<10)
	o.QuarantineStores = cmp.Or(o.QuarantineStores, 4)
	o.QuarantineBytes = cmp.Or(o.QuarantineBytes, 1<<30)
	o.ScrubInterval = cmp.Or(o.ScrubInterval, 24*time.Hour)
	o.TailBytes = cmp.Or(o.TailBytes, 32<<20)
}

// random returns a separate source of random numbers for one part of the member.
func (o *Options) random() *rand.Rand { return rand.New(rand.NewPCG(o.Random(), o.Random())) }

// servedAccounts returns the names of the accounts, except the system account and removed ones.
func (o *Options) servedAccounts() (names []string) {
	for i := range o.Accounts {
		if !o.Accounts[i].System && o.Accounts[i].Bus != nil {
			names = append(names, o.Accounts[i].Name)
		}
	}
	return names
}
