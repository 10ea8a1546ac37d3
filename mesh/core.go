package mesh

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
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
	// Archive is the member's local archive. It counts only if the store is blank (rule P13).
	Archive Archive
	// Record is the member's record (rule P13). Beside a store with data, only its epochs count.
	Record Record
}

// patience is the lifetime of an offer or an alarm that is not renewed, and the first timeout of an
// attempt, in RetryTicks. It allows for more than one lost message.
const patience = 4

// maxTimeouts bounds the timeout of an attempt at patience × 2^maxTimeouts RetryTicks. The timeout
// doubles, so that a cluster with slow links or disks can still found a lineage.
const maxTimeouts = 4

// overridePatience is how many RetryTicks an operator's founding is repeated.
const overridePatience = 150

// Core is the membership of one store. It passes the owner's inputs to its parts, and lets them act
// after each input. It is not safe for concurrent use.
type Core struct {
	*env
	// A part calls only parts that stand above it here.
	alarms     *alarms
	adviser    *adviser
	rollbacks  *rollbacks
	start      *start
	promises   *promises
	joiner     *joiner
	restorer   *restorer
	granter    *granter
	founder    *founder
	succession *succession
	reporter   *reporter
	steward    *steward
	announcer  *announcer
	visitors   *visitors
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
	e := &env{options: options, off: &switches{}, local: &local}
	e.members = memberList{self: options.Self, initial: options.Members, local: e.local, off: e.off}
	e.members.review(e.now)
	c := assemble(e)
	c.act()
	return c
}

// assemble makes the parts, and gives each one the parts that it calls.
func assemble(e *env) *Core {
	c := &Core{env: e}
	c.alarms = &alarms{env: e}
	c.adviser = &adviser{env: e, refusedAt: map[string]uint64{}}
	c.rollbacks = &rollbacks{env: e, began: e.local.Trace(), heard: cmp.Or(e.options.Heard, &Heard{})}
	c.start = &start{env: e, rollbacks: c.rollbacks, active: e.options.StartTicks > 0}
	c.promises = &promises{env: e}
	c.joiner = &joiner{env: e, promises: c.promises, alarms: c.alarms, adviser: c.adviser}
	c.restorer = newRestorer(e, c.joiner)
	c.granter = &granter{env: e, restorer: c.restorer, promises: c.promises, joiner: c.joiner, alarms: c.alarms, adviser: c.adviser}
	c.founder = &founder{env: e, promises: c.promises, restorer: c.restorer, granter: c.granter, alarms: c.alarms, adviser: c.adviser}
	c.succession = &succession{env: e, promises: c.promises, granter: c.granter, alarms: c.alarms, adviser: c.adviser}
	c.reporter = &reporter{env: e, promises: c.promises, founder: c.founder, joiner: c.joiner, restorer: c.restorer, succession: c.succession,
		start: c.start, alarms: c.alarms, adviser: c.adviser, reportAt: uint64(e.options.ReportTicks)}
	c.steward = &steward{env: e, reporter: c.reporter, alarms: c.alarms, adviser: c.adviser}
	c.announcer = &announcer{env: e, rollbacks: c.rollbacks, founder: c.founder, reporter: c.reporter}
	c.visitors = &visitors{env: e, announcer: c.announcer, reporter: c.reporter, alarms: c.alarms, adviser: c.adviser}
	return c
}

// Tick advances time by one tick.
func (c *Core) Tick() {
	c.now++
	if c.finished {
		return
	}
	c.members.review(c.now)
	if c.members.dropFormerPeers(c.joiner.sender()) {
		c.announcer.hurry()
	}
	c.expire()
	c.start.countTick()
	if c.founder.countListening() {
		c.announcer.hurry()
	}
	c.act()
	c.reporter.logWaiting()
}

// Connected says that messages to the member get through, and what its hello
// said of its store. A new connection may come without a Disconnected. A name
// that is neither a contact nor a visitor is ignored.
func (c *Core) Connected(name string, status Status) {
	p := c.members.peer(name)
	if p == nil && !slices.Contains(c.visitors.admitted(), name) || c.finished {
		return
	}
	if err := status.check(); err != nil || status.Member != name {
		c.event(Warning, "member ignored: its status is invalid", "member", name, "store", status.Store, "error", err)
		return
	}
	if p == nil {
		c.visitors.connect(&status)
		return
	}
	p.connect(c.now)
	c.learn(p, &status)
	c.founder.askAgain()
	c.announcer.greet(p)
	c.act()
}

// Disconnected says that the connection is gone.
func (c *Core) Disconnected(name string) {
	c.visitors.drop(name)
	p := c.members.peer(name)
	if p == nil || c.finished {
		return
	}
	p.disconnect(c.now)
	c.act()
}

// Refused reports that a member or former voter is running, but that one side refuses the connection.
// It only affects advice: nobody is told to continue without a running node. Other names are ignored.
func (c *Core) Refused(name string) { c.adviser.noteRefusal(name) }

// Step takes a message that came over the connection of the member from. A
// message that cannot be true is dropped.
func (c *Core) Step(from string, m Message) {
	p := c.members.peer(from)
	if c.finished || m.Status.Member != from || m.Status.check() != nil {
		return
	}
	if p == nil {
		c.visitors.step(&m)
		return
	}
	c.learn(p, &m.Status)
	if m.Type == TypeStatus {
		c.rollbacks.reminded(p, &m.Heard)
	}
	if c.finished || p.refuted {
		return
	}
	if m.Status.Equal(&p.status) { // otherwise the message is an old one
		p.archive = m.Archive
		p.record = m.Record
	}
	switch m.Type {
	case TypeStatus:
		p.takeAnnouncement(&m, c.now)
	case TypeAsk:
		c.send(p, Message{Type: TypeAnswer, Nonce: m.Nonce})
	case TypeAnswer:
		p.question.answered(&m)
	case TypeOffer:
		c.joiner.takeOffer(p, &m)
	case TypeConfirm:
		c.granter.answerConfirm(p, &m)
	case TypeGrant:
		c.granter.answerGrant(p, &m)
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
	c.founder.persisted(writeID)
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
func (c *Core) MemberCount() int { return c.members.count() }

// act lets every part respond to the current state. It is idempotent: a second call finds nothing to
// do.
func (c *Core) act() {
	for _, name := range c.visitors.admitted() {
		if status, promoted := c.visitors.review(name); promoted {
			c.Connected(name, status)
		}
	}
	c.succession.pursue()
	c.alarms.watchStrangers()
	if !c.Halted() {
		c.start.pursue()
	}
	if c.restorer.pursue() {
		c.announcer.hurry()
	}
	c.granter.answerAsked()
	c.founder.pursue()
	c.joiner.pursue(c.founder.attempting() || c.restorer.busy())
	c.restorer.forgetReplacedLog()
	c.steward.pursue()
	c.founder.consider()
	if c.announcer.due() {
		role := c.reporter.role()
		c.announcer.announce(role)
		c.visitors.announce(role)
	}
}

// expire drops the offers, requests, commands and alarms that have timed out.
func (c *Core) expire() {
	c.joiner.expireOffers()
	c.granter.expireRequests()
	c.founder.expireOverride()
	if !c.joiner.staging() {
		c.promises.expireDiscard()
	}
	c.alarms.sweep()
}

// learn takes the status that came with a peer's hello or message.
func (c *Core) learn(p *peer, status *Status) {
	c.rollbacks.recall(p, status)
	c.members.learn(p, status, c.now)
}

// list joins names for a sentence: "n1, n2 and n3".
func list(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}
