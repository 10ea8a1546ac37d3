package mqtt

import (
	"cmp"
	"maps"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/topictree"
	"holdfast/internal/sorted"
	"holdfast/node/machine/internal/command"
)

// maxStopped bounds the connections that a Registry remembers after a refusal. Each needs its place only until
// its member has applied the refusal and closed it.
const maxStopped = 1024

// Registry is the state of one account. Callers outside the machine only read it.
type Registry struct {
	saved
	all     *Accounts
	Account string
	// QueueStream and RetainedStream are 0 after their deletion, until the next mqttlog.Open.
	QueueStream, RetainedStream command.Incarnation
	Limits                      mqttlog.Limits
	Gateway                     mqttlog.Conversion
	Closed                      ClosedGateways
	Tally                       Tally

	sessions  map[string]*Session   // by client ID
	clientIDs sorted.Set            // the keys of sessions
	separate  map[string][]*Session // the sessions of strangers, by mqttlog.PresentedID
	connected map[mqttlog.Connection]*Session
	hosts     map[uint64]int // counts the connected sessions
	groups    map[uint64]*Group
	filters   topictree.Tree[subscribers]
	unqueued  *unqueuedIndex // nil until it is needed
	retained  topictree.Tree[mqttlog.Retained]
	stopped   []mqttlog.Connection // oldest first
	ledger    ledger
	bridges   []*Session // see Bridges

	bridgeStates uint64 // how many sequences of the two streams went to messages with mqttlog.BridgeState

	queued        uint64           // deliveries that have their message
	spanned       uint64           // entries of lists, counted once for each span
	inWindows     uint64           // deliveries in the windows of connected sessions
	nextOrder     uint64           // see list
	lastID        uint64           // see takeID
	restoredLists map[uint64]*list // during a restore

	sweep         sweep
	leavesToSweep bool // during clearSpans

	retainedMemory, listMemory, sessionMemory, subscriptionMemory int64

	// Reused by each publish.
	matches   []*subscribers
	targets   []target
	receivers receivers
}

func (all *Accounts) newRegistry(account string, serial uint64) *Registry {
	r := &Registry{
		saved: saved{serial: serial}, all: all, Account: account,
		sessions: map[string]*Session{}, connected: map[mqttlog.Connection]*Session{},
		hosts: map[uint64]int{}, groups: map[uint64]*Group{}, separate: map[string][]*Session{},
		retained: topictree.Browsable[mqttlog.Retained](),
	}
	all.byName[account] = r
	return r
}

// Configure sets the streams and the limits.
func (r *Registry) Configure(queue, retained command.Incarnation, limits mqttlog.Limits) {
	r.QueueStream = queue
	r.RetainedStream = retained
	r.all.touch(r)
	switch {
	case r.shares() && !limits.AreShared(): // no conversion goes back
		return
	case !r.shares() && limits.AreShared():
		r.convert(limits)
	case limits.SessionMessages < r.Limits.SessionMessages:
		for _, s := range r.sessions {
			s.revokeCredit()
		}
	}
	r.Limits = limits
	for _, s := range r.bridges { // their windows may grow with the limit
		r.fill(s)
	}
}

// LogID tells this account and cluster from others: it has the fastest bits of the time of its creation. r may be nil.
func (r *Registry) LogID() uint32 {
	if r == nil {
		return 0
	}
	return uint32(r.serial)
}

// IsOpen reports whether the account has both streams. r may be nil.
func (r *Registry) IsOpen() bool { return r != nil && r.QueueStream != 0 && r.RetainedStream != 0 }

// Owns reports whether a stream is one of the two. r may be nil.
func (r *Registry) Owns(stream command.Incarnation) bool {
	return r != nil && (stream == r.QueueStream || stream == r.RetainedStream)
}

// Session returns the session of a client ID, or nil. r may be nil.
func (r *Registry) Session(clientID string) *Session {
	if r == nil {
		return nil
	}
	return r.sessions[clientID]
}

// HeldBy returns the session of a connection, or nil. r may be nil.
func (r *Registry) HeldBy(c mqttlog.Connection) *Session {
	if r == nil {
		return nil
	}
	return r.connected[c]
}

// SessionCount returns the number of sessions.
func (r *Registry) SessionCount() int { return len(r.sessions) }

// Sessions returns the sessions, the oldest first.
func (r *Registry) Sessions() []*Session {
	return slices.SortedFunc(maps.Values(r.sessions), func(a, b *Session) int { return cmp.Compare(a.serial, b.serial) })
}

// Groups returns the shared subscriptions, the oldest first.
func (r *Registry) Groups() []*Group {
	return slices.SortedFunc(maps.Values(r.groups), func(a, b *Group) int { return cmp.Compare(a.serial, b.serial) })
}

// Hosts returns the brokers whose connections hold sessions, in ascending order.
func (r *Registry) Hosts() []uint64 { return slices.Sorted(maps.Keys(r.hosts)) }

// HasHost reports whether a connection of a broker holds a session. r may be nil.
func (r *Registry) HasHost(host uint64) bool { return r != nil && r.hosts[host] > 0 }

// Queued returns the number of messages in all queues.
func (r *Registry) Queued() uint64 { return r.queued + r.spanned }

// Uncovered returns the oldest session that outlasts its connection and has no namesake in another Registry, or nil.
func (r *Registry) Uncovered(other *Registry) *Session {
	for _, s := range r.Sessions() {
		if s.Durable && other.sessions[s.ClientID] == nil {
			return s
		}
	}
	return nil
}

// Apply applies a command of any kind but mqttlog.Open and mqttlog.Publish.
func (r *Registry) Apply(c *mqttlog.Command) {
	r.all.Settle()
	switch c.Kind {
	case mqttlog.Bridge:
		r.respond(c, r.applyToBridge(c))
	case mqttlog.Restrict:
		r.restrict(c)
	case mqttlog.ForgetWill:
		r.dropWill(c)
	case mqttlog.Connect:
		r.connect(c)
	case mqttlog.EndHost:
		r.endHost(c.From.Host)
	case mqttlog.EndSession:
		r.endSession(c)
	case mqttlog.Acks:
		r.acknowledge(c.From.Host, c.Acks)
	case mqttlog.Report:
		r.countReported(c.Counts)
	default:
		r.respond(c, r.applyToSession(c))
	}
}

func (r *Registry) applyToSession(c *mqttlog.Command) mqttlog.Outcome {
	s := r.connected[c.From]
	if s == nil {
		return mqttlog.Stale
	}
	r.all.touch(s)
	switch c.Kind {
	case mqttlog.Detach:
		r.disconnect(s, c)
	case mqttlog.Subscribe:
		r.subscribe(s, c)
	case mqttlog.Unsubscribe:
		if at, exists := findFilter(s.Subscriptions, &c.Subscription); exists {
			s.countForeign(s.User, s.Subscriptions[at])
		}
		hadReplays := len(s.replays) > 0
		r.unsubscribe(s, &c.Subscription)
		if hadReplays { // messages may have waited behind one that has ended
			r.fill(s)
		}
	case mqttlog.Release:
		s.release(c.PacketID)
	case mqttlog.Recovered:
		r.takeBackLosses(s, c)
	}
	return mqttlog.Done
}
