package broker

import (
	"bytes"
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/mqtt/conversion"
	"holdfast/node/mqtt/internal/bridging"
	"holdfast/node/serving/frontend"
)

// Node is the part of a member that a Broker uses.
type Node interface {
	frontend.Node
	frontend.Messenger
}

// Setup is what a member needs to build the brokers of its accounts.
type Setup struct {
	// Router returns the attachment of an account.
	Router   func(account string) device.Router
	Settings Settings
	Users    func() Users // see Options
	// Bridges returns the present settings. It may be nil.
	Bridges func() []*bridge.Settings
	// MayHostOthers is for Gateways. Nil stands for false.
	MayHostOthers func() bool
	RetainDelay   func() time.Duration // see Options
}

// Options configure a Broker. All fields but Users, QueuesQoS0, RetainDelay, Bridges and MaxQueued are required.
type Options struct {
	Machine *machine.Machine
	Node    Node
	Queue   *frontend.Queue
	Router  device.Router
	Logger  *slog.Logger
	Account string
	// Host is a random number other than 0. It identifies the connections of this Broker.
	Host uint64
	// Limits returns the bounds of the queues, for a leader to put into the log.
	Limits func() mqttlog.Limits
	// QueuesQoS0 returns that field of the present Settings.
	QueuesQoS0 func() bool
	// Users returns those of the present configuration, or nil.
	Users func() Users
	// RetainDelay returns how long a retained update with QoS 0 may wait for a commit. It must be below recentTicks.
	RetainDelay func() time.Duration
	// Incomplete reports whether a stream still lacks a declared consumer, and must take no message.
	Incomplete func(*machine.Stream) bool
	// IsHeapFull reports whether the process is close to its memory limit. It may be nil.
	IsHeapFull func() bool
	Gateways   conversion.Gateways
	Bridges    BridgeOptions
	MaxQueued  int // see frontend.BatcherOptions
}

const ticksPerSecond = uint64(time.Second / frontend.TickInterval)

// shared is what the host and the leader both use.
type shared struct {
	Options
	account   *machine.Account
	batcher   *frontend.Batcher
	admission frontend.Admission
	interest  interest
	ticks     uint64
	stopping  bool

	leadersInterest *foreignInterest // nil unless this member leads

	conversion *conversion.Account
	bridges    *bridging.Bridges

	fedSubjects []string // machine.Account.FedSubjects
	isGuarded   bool     // see device.Router.GuardDevices
}

// isFed reports whether a source brings the messages of other clusters on a subject. It replaces all other ways, or messages
// would come twice, and a backlog would overwrite newer retained messages.
func (s *shared) isFed(subject string) bool {
	return slices.ContainsFunc(s.fedSubjects, func(filter string) bool { return server.SubjectMatchesFilter(subject, filter) })
}

// followState is called whenever streams may have changed. An account without devices is guarded too, because it may export to one.
func (s *shared) followState() {
	s.fedSubjects = s.account.FedSubjects()
	if !s.isGuarded && s.Machine.HasMQTT() {
		s.Router.GuardDevices()
		s.isGuarded = true
	}
}

// registry returns the replicated state, or nil if no device has ever connected to the account.
func (s *shared) registry() *machine.MQTTRegistry { return s.account.MQTT() }

// Broker is the MQTT front end of one account on one member.
type Broker struct {
	shared
	host   *host
	active bool
	leads  bool
	leader *leader // nil until a leading member has work for MQTT, so that an account without devices costs nothing
}

// The member finds the optional interfaces at run time, so a changed signature must fail here.
var _ interface {
	frontend.Frontend
	frontend.Observer
	frontend.Forwardable
	frontend.Correspondent
	frontend.Sharer
} = (*Broker)(nil)

// New returns a Broker that follows.
func New(options Options) *Broker {
	const maxInFlight = 4 // batches
	b := &Broker{shared: shared{Options: options, account: options.Machine.Account(options.Account)}}
	b.batcher = frontend.NewBatcher(frontend.BatcherOptions{
		Owner: b, Queue: options.Queue, Node: options.Node, Machine: options.Machine, Account: options.Account,
		Logger: options.Logger, MaxInFlight: maxInFlight, MaxQueued: cmp.Or(options.MaxQueued, frontend.DefaultMaxQueued),
	})
	b.admission = b.batcher.Admission()
	b.interest = interest{router: options.Router, admission: b.admission}
	b.conversion = conversion.NewAccount(conversion.Options{
		Name: options.Account, Machine: options.Machine, Node: options.Node, Logger: options.Logger,
		Gateways: options.Gateways, MaxClientIDBytes: maxClientIDBytes,
	})
	b.host = newHost(&b.shared)
	b.bridges = b.newBridges(options.Bridges.Settings)
	b.followState()
	return b
}

// Activate reports true on its first call. The member calls Pump only after that, so an account without devices costs nothing.
func (b *Broker) Activate() (isFirst bool) {
	isFirst = !b.active
	b.active = true
	return isFirst
}

// Take passes on an event of a device's socket or of the NATS server.
func (b *Broker) Take(in *device.Input) {
	switch {
	case in.Kind == device.Heard && in.Group != device.ForQueues:
		b.host.hearInOrder(in.Message, filterKey{in.Pattern, in.Group})
		if b.leader != nil && in.Group == "" && isOfForeignDevice(in.Message) {
			b.host.queueForeign(b.leader.foreign.take(in.Message))
		}
	case in.Kind == device.Heard && b.leader != nil:
		b.host.queueForeign(b.leader.foreign.take(in.Message))
	case in.Kind == device.Requested:
		b.host.checkRequest(in)
	case in.Kind == device.RetainedByPeer:
		b.host.retainForPeer(in.Message)
	case in.Kind == device.Drained && in.Link == nil:
		b.host.reportFlushedWills()
	default:
		b.host.take(in)
	}
}

// Pump sends what the connections are owed, and forwards their requests. The member calls it in each round of its
// loop, before its origin flushes.
func (b *Broker) Pump() {
	b.bridges.Pump()
	b.host.pump()
	b.bridges.Pump()
}

// Stop ends all connections, and refuses new ones. It begins a planned stop.
func (b *Broker) Stop() {
	b.bridges.Stop()
	b.host.stop()
	if b.leader != nil {
		b.batcher.Hurry() // Busy waits for the deferred commands
	}
}

// Busy reports whether a connection still waits for its end, or this leader for a will.
func (b *Broker) Busy() bool { return b.host.busy() || (b.leader != nil && b.leader.busy()) }

// Lead starts to serve the requests of all hosts.
func (b *Broker) Lead() {
	b.leads = true
	if b.registry() != nil {
		b.needLeader()
	}
	b.bridges.Lead()
}

func (b *Broker) needLeader() *leader {
	if b.leader == nil {
		b.leader = newLeader(&b.shared, b.host.takeResponse)
		b.leader.earlierConnections = b.host.numbered
	}
	return b.leader
}

// Follow stops that. The connections of this member stay.
func (b *Broker) Follow() {
	b.leads = false
	b.bridges.Follow()
	if b.leader != nil {
		b.leader.resign()
		b.leader = nil
	}
}

// Wants returns false, because no request of a host comes through the bus.
func (b *Broker) Wants([]byte) bool { return false }

// Handle takes the request of a host.
func (b *Broker) Handle(m *frontend.Message) {
	if b.leads {
		b.bridges.Declare()
		b.needLeader().handle(m)
	}
}

// BeforeClose adds the deferred commands to the batch that is closing.
func (b *Broker) BeforeClose() { b.leader.writeDeferred() }

// Tick counts time for the timeouts. They do not use the log's clock, which jumps when a member finds its leader.
func (b *Broker) Tick(int64) {
	b.ticks++
	b.host.tick()
	if b.ticks%ticksPerSecond == 0 { // the raise of an old cluster's level has no event
		b.followState()
	}
	if b.leads && b.leader == nil && (b.conversion.NeedsLeader() || len(b.fedSubjects) > 0) {
		b.needLeader()
	}
	if b.leader != nil {
		b.leader.tick()
	}
	b.bridges.Tick()
}

// Flush proposes what the leader has collected.
func (b *Broker) Flush() {
	b.bridges.Declare()
	if b.leader != nil {
		b.leader.flush()
	}
}

// Wake returns the log's time at which Pump or Flush has work, or 0.
func (b *Broker) Wake() int64 {
	switch {
	case b.host.hasWork():
		return b.Node.Now()
	case b.leader != nil:
		return b.leader.wake()
	}
	return 0
}

// HasDeadline implements frontend.Timed. Messages with QoS 0 cause no writes, so nothing else keeps the node awake for them.
func (b *Broker) HasDeadline(int64) bool { return b.bridges.IsPaced() }

// Applied completes the leader's batches.
func (b *Broker) Applied(index uint64, results *machine.Results) {
	if b.leader != nil {
		b.leader.applied(index, results)
	}
}

// Observe follows the events of any entry.
func (b *Broker) Observe(results *machine.Results) {
	if slices.ContainsFunc(results.Events, changesStreams) {
		b.followState()
	}
	for i := range results.MQTT {
		e := &results.MQTT[i]
		if e.Account != b.Account {
			continue
		}
		b.host.observe(e, results.Stamp)
		if b.leader != nil {
			b.leader.observe(e)
		}
	}
	b.host.releaseHeld()
	b.host.flushWills()
	if b.leads && b.leader == nil && len(results.Events) > 0 && b.registry() != nil { // the sessions have moved here
		b.needLeader()
	}
}

func changesStreams(e machine.Event) bool {
	return e.Kind == machine.EventStreamCreated || e.Kind == machine.EventStreamUpdated || e.Kind == machine.EventStreamDeleted
}

// Barriered is never called, because this front end requests no barrier.
func (b *Broker) Barriered(uint64, bool) {}

// Origin implements frontend.Forwardable.
func (b *Broker) Origin() frontend.Origin { return &b.host.outbox }

// MemberLinked repeats the claims that the member may have missed.
func (b *Broker) MemberLinked(name string) {
	b.host.hasPeers = true
	b.host.repeatClaims(name)
}

// MemberUnlinked does nothing, because a host counts as gone only after a silence.
func (b *Broker) MemberUnlinked(string) {}

// Receive takes a frame of another member's Broker.
func (b *Broker) Receive(from string, body []byte) error {
	if bytes.HasPrefix(body, offerMark) {
		return b.host.takeOffer(from, body)
	}
	f, err := readFrame(body)
	if err != nil {
		return err
	}
	if b.leader != nil {
		b.leader.heardFrom(f.host)
	}
	b.host.takeClaims(from, f.claims)
	if f.routedWills != 0 {
		b.host.passBarrier(f.routedWills)
	}
	return nil
}

// Retire closes all connections at once. The leader ends their sessions when it misses this host.
func (b *Broker) Retire() {
	b.Follow()
	b.host.retire()
}
