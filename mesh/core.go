package mesh

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"holdfast/protocol"
)

// Options configure a core.
type Options struct {
	Self string
	// Members is the list at the start, this member included. Together with the voters it is M
	// until the log records M. Local.Listed tells of a later list.
	Members []string
	// Continue: a founding from survivors starts by itself when a majority is
	// lost (when_majority_lost = "continue"), if all members say so.
	Continue bool
	// RetryTicks is the pause after which an unanswered question or proposal is
	// repeated, and the unit of every back-off; at least 2.
	RetryTicks int
	// ReportTicks is the pause between two reports of what a stuck node waits
	// for; at least 1.
	ReportTicks int
	// AdviseTicks is how long members have to be missing before a node says how
	// to go on without them; SecondTicks is how many ticks make a second, for
	// words; at least 1.
	AdviseTicks, SecondTicks int
	Random                   *rand.Rand
	// Heard is what this process has heard of the others' stores; the owner keeps it
	// from one core to the next. Nil: nothing.
	Heard *Heard
	// StartTicks is how long an election waits for members that are missing (rule P8). The
	// owner sets it for the first core of a process. Zero: it does not wait.
	StartTicks int
	// ListenTicks is how long a blank store gives outsiders to connect before an empty cluster
	// is founded (rule P10).
	ListenTicks int
	// ListenAlone makes a store listen even if its list has no other member. The owner sets it if
	// the node has an address that former members may know.
	ListenAlone bool
}

// patience is the lifetime of an offer or an alarm that is not renewed, and the first timeout of an
// attempt, in RetryTicks. It allows for more than one lost message.
const patience = 4

// maxTimeouts bounds the timeout of an attempt at patience × 2^maxTimeouts RetryTicks. The timeout
// doubles, so that a cluster with slow links or disks can still found a lineage.
const maxTimeouts = 4

// overridePatience is how many RetryTicks an operator's founding is repeated.
const overridePatience = 150

// Core is the membership of one store. It takes the owner's inputs, owns the store's promise, and
// lets its parts act after each input. It is not safe for concurrent use.
type Core struct {
	*env
	founder  founder
	joiner   joiner
	steward  steward
	reporter reporter
	visitors visitors
	start    start
	halt     *halt // nil unless a successor has stopped this store

	began Trace // the store's trace when this core was made
	heard *Heard

	// promised is the last promise that was handed to the disk. Until local shows it, the store
	// confirms and grants nothing.
	promised protocol.Attempt
	writeID  uint64
	// confirmedTo and refusedTo name the last request that was logged, because founders repeat
	// their requests.
	confirmedTo, refusedTo string
	// mayLeave is true after an operator has discarded this store.
	mayLeave bool

	announced  Status // at the last announcement
	wasLeading bool
	announceAt uint64
}

// New returns the core of the store that local describes. It panics if Self is not in Members, or if
// local belongs to another member. Both are bugs in the caller, because the configuration is checked
// earlier.
func New(options Options, local Local) *Core {
	if !slices.Contains(options.Members, options.Self) || local.Member != options.Self || local.Store == 0 {
		panic(fmt.Sprintf("mesh: core of %s for store %s of %q among %v", options.Self, local.Store, local.Member, options.Members))
	}
	options.Members = slices.Sorted(slices.Values(options.Members))
	options.RetryTicks = max(options.RetryTicks, 2)
	options.ReportTicks = max(options.ReportTicks, 1)
	options.SecondTicks = max(options.SecondTicks, 1)
	c := &Core{env: &env{options: options, off: &switches{}, local: &local}, began: local.Trace(), heard: options.Heard}
	c.founder = founder{env: c.env, core: c}
	c.joiner = joiner{env: c.env, core: c}
	c.steward = steward{env: c.env, core: c}
	c.visitors = visitors{env: c.env, core: c}
	c.reporter = reporter{env: c.env, core: c, reportAt: uint64(options.ReportTicks), refusedAt: map[string]uint64{}}
	c.members = memberList{self: options.Self, initial: options.Members, local: c.local, off: c.off}
	c.start.active = options.StartTicks > 0
	if c.heard == nil {
		c.heard = &Heard{}
	}
	c.members.review(c.now)
	c.act()
	return c
}

// Tick advances time by one tick.
func (c *Core) Tick() {
	c.now++
	if c.finished {
		return
	}
	c.members.review(c.now)
	if c.members.dropFormerPeers(c.joiner.stage) {
		c.announceAt = 0
	}
	c.expire()
	c.countStart()
	if c.founder.countListening() {
		c.announceAt = 0
	}
	c.act()
	c.reporter.logWaiting()
}

// Connected says that messages to the member get through, and what its hello
// said of its store. A new connection may come without a Disconnected. A name
// that is neither a contact nor a visitor is ignored.
func (c *Core) Connected(name string, status Status) {
	p, v := c.members.peer(name), c.visitors.find(name)
	if p == nil && v == nil || c.finished {
		return
	}
	if err := status.check(); err != nil || status.Member != name {
		c.event(Warning, "member ignored: its status is invalid", "member", name, "store", status.Store, "error", err)
		return
	}
	if p == nil {
		v.connected = false // so that the new connection gets a status at once
		c.visitors.hear(v, &status)
		return
	}
	p.forget()
	p.connected, p.refuted, p.doubted, p.toldAt, p.outage = true, false, false, c.now, Outage{}
	c.learn(p, status)
	if c.founder.attempt != nil {
		c.founder.attempt.askAt = 0
	}
	c.sendStatus(p, c.reporter.role())
	c.act()
}

// Disconnected says that the connection is gone.
func (c *Core) Disconnected(name string) {
	c.visitors.drop(name)
	p := c.members.peer(name)
	if p == nil || c.finished {
		return
	}
	p.forget()
	if p.connected {
		p.connected, p.lostAt = false, c.now
	}
	c.act()
}

// Refused reports that a member or former voter is running, but that one side refuses the connection.
// It only affects advice: nobody is told to continue without a running node. Other names are ignored.
func (c *Core) Refused(name string) {
	if c.members.peer(name) != nil || slices.Contains(c.members.former(c.members.knownStores(), nil), name) {
		c.reporter.refusedAt[name] = c.now
	}
}

// Step takes a message that came over the connection of the member from. A
// message that cannot be true is dropped.
func (c *Core) Step(from string, m Message) {
	p := c.members.peer(from)
	if c.finished || m.Status.Member != from || m.Status.check() != nil {
		return
	}
	if p == nil {
		if v := c.visitors.find(from); v != nil {
			c.visitors.step(v, &m)
		}
		return
	}
	c.learn(p, m.Status)
	if m.Type == TypeStatus {
		c.reminded(p, &m.Heard)
	}
	if c.finished || p.refuted {
		return
	}
	switch m.Type {
	case TypeStatus:
		p.role, p.toldAt = m.Role, c.now
		p.introduced, p.successor, p.outsiders, p.listening = true, m.Successor, m.Outsiders, m.Listening
		if !m.Role.Leading {
			p.offer = nil
		}
	case TypeAsk:
		c.send(p, Message{Type: TypeAnswer, Nonce: m.Nonce})
	case TypeAnswer:
		p.question.answered(&m)
	case TypeOffer:
		c.joiner.takeOffer(p, &m)
	case TypeConfirm:
		c.answerConfirm(p, &m)
	case TypeGrant:
		c.answerGrant(p, &m)
	case TypeConfirmed, TypeGranted:
		c.founder.agreed(p, &m)
	case TypeRefused:
		c.founder.refused(p, &m)
	}
	c.act()
}

// SetLocal reports a change in the store or the replication core. It allocates nothing during normal
// operation.
func (c *Core) SetLocal(local Local) {
	if c.finished {
		return
	}
	if local.Store != c.local.Store || local.Member != c.local.Member {
		panic(fmt.Sprintf("mesh: core of store %s was given the status of store %s of %q", c.local.Store, local.Store, local.Member))
	}
	before := *c.local
	*c.local = local
	if !local.Configuration.Equal(before.Configuration) || !local.InForce.Equal(before.InForce) || !slices.Equal(local.Listed, before.Listed) ||
		!slices.Equal(local.Leaving, before.Leaving) {
		c.members.review(c.now)
	}
	c.reporter.logTransitions(&before)
	c.act()
}

// Persisted reports that the promise of Effects.WriteID is durable.
func (c *Core) Persisted(writeID uint64) {
	if c.finished {
		return
	}
	if a := c.founder.attempt; a != nil && a.phase == promising && writeID >= a.writeID {
		a.phase = granting
		a.askAt = 0
	}
	c.act()
}

// Take moves what the owner has to do into effects, whose slices are reused.
func (c *Core) Take(effects *Effects) {
	effects.reset()
	c.effects, *effects = *effects, c.effects
}

// Members returns M, sorted. The caller must not change it.
func (c *Core) Members() []string { return c.members.names }

// Contacts returns the other processes that the owner has to connect with, sorted. The caller must
// not change it. The slice stays the same one for as long as the names do.
func (c *Core) Contacts() []string { return c.members.contacts }

// MemberCount is the number of members of which a majority must store a batch (rule P2). A leader
// that sees a rival lineage counts all that its file lists. So a node that ran alone, and is then
// given the list of a working cluster, stops acknowledging.
func (c *Core) MemberCount() int {
	if c.steward.lead.rivalled {
		return max(len(c.members.names), len(c.members.list()))
	}
	return len(c.members.names)
}

func (c *Core) majority() int { return c.MemberCount()/2 + 1 }

// act lets every part respond to the current state. It is idempotent: a second call finds nothing to
// do.
func (c *Core) act() {
	c.visitors.pursue()
	c.followSuccessor()
	c.reporter.watchStrangers()
	c.pursueStart()
	c.answerAsked()
	c.founder.pursue()
	c.joiner.pursue()
	c.steward.pursue()
	c.founder.consider()
	c.announce()
}

// expire drops the offers, requests, commands and alarms that have timed out.
func (c *Core) expire() {
	for _, p := range c.members.peers {
		if p.offer != nil && c.now > p.offer.at+c.retry(patience) {
			p.offer = nil
		}
		if p.asked != nil && c.now > p.askedAt+c.retry(patience) {
			p.asked = nil
		}
	}
	c.founder.expireOverride()
	frozen := c.unsettled() || c.local.Frozen() // a leader may not have stepped down yet
	if c.mayLeave && !frozen && c.joiner.stage == nil && c.leader() != "" && !c.offered() {
		c.mayLeave = false
		c.event(Info, "discard requested by the operator was cancelled: no other lineage is available, and the store is in use", "store", c.local.Store)
	}
	c.reporter.sweepAlarms()
}

// learn keeps a status unless it is older than the one known of that store.
func (c *Core) learn(p *peer, status Status) {
	c.recall(p, &status)
	if p.seen && p.status.Store == status.Store &&
		(status.Boot < p.status.Boot || status.Boot == p.status.Boot && status.Counter < p.status.Counter) {
		return
	}
	changed := !p.introduced || !p.status.Configuration.Equal(status.Configuration)
	p.seen, p.status = true, status
	if changed {
		c.members.review(c.now)
	}
}

// announce sends this store's status to the peers every RetryTicks, and at once after a change of its
// role, lineage, promise, configuration or list. A longer log is announced at once only while there is
// no leader.
func (c *Core) announce() {
	if c.finished {
		return
	}
	s, a := &c.local.Status, &c.announced
	leading := c.local.leads()
	due := c.now >= c.announceAt || leading != c.wasLeading ||
		s.Promise != a.Promise || s.Lineage != a.Lineage || s.Epoch != a.Epoch || !s.Configuration.Equal(a.Configuration) ||
		!slices.Equal(s.Listed, a.Listed) || s.Counter != a.Counter && c.leader() == ""
	if !due {
		return
	}
	c.announced, c.wasLeading, c.announceAt = *s, leading, c.now+c.retry(1)
	role := c.reporter.role()
	for _, p := range c.members.peers {
		if p.connected || p.refuted {
			c.sendStatus(p, role)
		}
	}
	c.visitors.announce(role)
}

func (c *Core) sendStatus(p *peer, role Role) {
	c.send(p, Message{Type: TypeStatus, Role: role, Heard: c.remind(p),
		Successor: c.successorOf(p.status.Lineage, p.name), Outsiders: c.members.awaitedOutsiders(nil), Listening: c.founder.listening()})
}

// list joins names for a sentence: "n1, n2 and n3".
func list(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}
