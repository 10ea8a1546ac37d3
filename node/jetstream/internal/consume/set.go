package consume

import (
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/advisory"
	"holdfast/node/jetstream/internal/env"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/window"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// Set serves the consumers of one account while this node leads.
type Set struct {
	*env.Env
	advisor *advisory.Advisor
	peers   Peers
	scope   string // see wire.Scope
	local   *Local // nil for the consumers of the log; see local.go

	streams       map[machine.Incarnation]*Stream
	byIncarnation map[machine.Incarnation]*consumer
	byName        map[string]*consumer                      // by "stream.consumer", as subjects name a consumer
	listeners     map[listener][]*consumer                  // push consumers by destination; shared with the local Set
	onInterest    func(subject, queue string, listens bool) // interestChanged, bound once so that Flush does not allocate

	work       []*consumer  // scheduled for the next Flush
	acked      []*consumer  // have acks for the open batch
	stalled    []*consumer  // wait for the bus to drain
	touched    []*Stream    // have waiting consumers, and messages in the open batch
	unreceived []unreceived // early deliveries that wait for a majority
	deadlines  deadlines
	waits      waits
	expected   int    // bytes that the deliveries in flight will give to the bus
	ticked     int64  // when deadlines were last served
	burst      uint64 // counts bursts of deliveries; see pull.checked

	windows    *window.Set // shared with the local Set
	prefetches prefetchPool
	sendsLarge bool // a large message has been due on a line; see outbound_beat.go

	staleAcks uint64 // acks that named a message of a deleted stream, or a delivery before a reset
	staleAck  []byte // subject of the last stale ack

	scratch []byte // the status that is being built
	address []byte // the reply subject of the current delivery
	header  []byte // the header of the current delivery, if it differs from the stored one
}

// Peers are the methods that a Set calls in the components that import this package.
type Peers struct {
	LastBatchFor   func(*machine.Stream) uint64 // see publish.Publisher
	StreamListens  func(subject string) bool
	FetcherListens func(subject string) bool
	DeferPull      func(request.Request) bool // see api.Service
}

// Init prepares the Set. It calls no other component.
func (cs *Set) Init(e *env.Env, advisor *advisory.Advisor, peers Peers) {
	*cs = Set{Env: e, advisor: advisor, peers: peers, scope: wire.Scope(e.Domain, e.AccountName), windows: newWindows(e)}
	cs.onInterest, cs.listeners = cs.interestChanged, make(map[listener][]*consumer)
	cs.Reset()
}

// Reset drops the state that exists only on a leader.
func (cs *Set) Reset() {
	cs.unwatchAll()
	cs.streams = make(map[machine.Incarnation]*Stream)
	cs.byIncarnation = make(map[machine.Incarnation]*consumer)
	cs.byName = make(map[string]*consumer)
	cs.work, cs.acked, cs.stalled, cs.touched = nil, nil, nil, nil
	cs.deadlines, cs.waits, cs.expected = nil, waits{}, 0
	cs.prefetches = prefetchPool{}
	cs.unreceived = nil
}

// Flush follows the subscribers of push consumers, serves the deadlines that fall between two ticks, and
// adds the deliveries of scheduled consumers to the open batch.
func (cs *Set) Flush() {
	cs.Bus.Heard(cs.onInterest)
	if at := cs.Wake(); at != 0 {
		if now := cs.Node.Now(); at <= now {
			cs.Tick(now)
		}
	}
	if len(cs.stalled) > 0 && cs.outbound() <= cs.MaxOutbound/2 { // nearer to the bound, most would stall again at once
		cs.ResumeStalled()
	}
	cs.deliverScheduled()
}

// HasWork reports whether Flush has scheduled consumers left.
func (cs *Set) HasWork() bool { return len(cs.work) > 0 }

// WriteAcks adds the collected acks to the open batch.
func (cs *Set) WriteAcks() {
	for _, c := range cs.acked {
		c.writeAcks("")
	}
}

// BeforeClose adds the collected acks and the guessed deliveries to the batch that is closing.
func (cs *Set) BeforeClose() {
	for _, c := range cs.acked {
		c.writeAcks("")
		c.gathered = false
	}
	cs.guessDeliveries()
	clear(cs.acked)
	cs.acked = cs.acked[:0]
}

// Tick serves the consumers whose deadline has come.
func (cs *Set) Tick(now int64) {
	cs.prefetches.trim(now)
	cs.followClock(now)
	cs.runDeadlines(now)
}

// ResumeStalled schedules the consumers that wait for the bus, if the bus has drained.
func (cs *Set) ResumeStalled() {
	if len(cs.stalled) == 0 || cs.outbound() > cs.MaxOutbound {
		return
	}
	for _, c := range cs.stalled {
		c.isStalled = false
		c.schedule()
	}
	cs.stalled = cs.stalled[:0]
}

// Schedule makes the next Flush check whether a consumer can deliver.
func (cs *Set) Schedule(m *machine.Consumer) {
	if c := cs.byIncarnation[m.Incarnation()]; c != nil {
		c.schedule()
	}
}

// PauseChanged follows a change of a consumer's pause.
func (cs *Set) PauseChanged(m *machine.Consumer, now int64) {
	if c := cs.byIncarnation[m.Incarnation()]; c != nil {
		c.updatePause(now)
		c.schedule()
	}
}

// Unpin ends the pin of a consumer's client at an operator's request.
func (cs *Set) Unpin(m *machine.Consumer, group string) {
	if c := cs.byIncarnation[m.Incarnation()]; c != nil {
		c.unpin(group, "admin")
	}
}

// FillInfo adds the leader's state to the description of a consumer: its subscriber, its pin and its
// waiting pull requests. It first ends the requests that have expired.
func (cs *Set) FillInfo(m *machine.Consumer, info *server.ConsumerInfo) {
	c := cs.byIncarnation[m.Incarnation()]
	if c == nil {
		return
	}
	now := cs.Node.Now()
	if c.push != nil {
		info.PushBound = c.push.active
		return
	}
	if len(info.PriorityGroups) > 0 {
		info.PriorityGroups[0].PinnedClientID, info.PriorityGroups[0].PinnedTS = c.pin.id, c.pin.since
	}
	if !c.delivering {
		c.expirePulls(now, false)
	}
	info.NumWaiting = c.pulls.len
}

// ResumePull serves a pull request that was passed to API.DeferPull, after its barrier.
func (cs *Set) ResumePull(r *request.Request) {
	if c := cs.byName[strings.TrimPrefix(r.Subject, wire.NextPrefix)]; c != nil {
		c.handlePull(r.Reply, r.Header, r.Payload, true)
	} else {
		cs.SendStatus(r.Reply, wire.StatusConsumerDeleted)
	}
}

// StaleAcks returns how many acks were dropped because they named something deleted, and the subject
// of the last one.
func (cs *Set) StaleAcks() (count uint64, last []byte) { return cs.staleAcks, cs.staleAck }
