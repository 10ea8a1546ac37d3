package fitness

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/replication"
)

const (
	// reviewTicks is the pause between two looks at the ranks.
	reviewTicks = 5 // 100 ms
	// markTicks is how far a member may trail the commit index and still count as caught up.
	markTicks = 10 // 200 ms
	// stallMemoryTicks is how long a stall counts against a member after its end.
	stallMemoryTicks = 30 * tick.PerSecond
	// linkTicks is how long a link must be missing. Members notice a dead one up to 2 s apart.
	linkTicks = 5 * tick.PerSecond
	// routeTicks is the same for a route. The NATS servers dial each other only once both run.
	routeTicks = 12 * tick.PerSecond
)

// Host is the session.
type Host interface {
	// LeadTerm reports whether this member serves as the leader and is not handing over.
	LeadTerm() (term uint64, steady bool)
	// KeepsUp reports whether this member applies the leader's commits in time.
	KeepsUp() bool
	// Lists reports whether this node's file has that member, without the mark that it is leaving.
	Lists(name string) bool
}

// Replica is the part of replica.Replica that a Ranking uses.
type Replica interface {
	Raft() (status replication.Status, holding bool)
	Progress() []replication.Progress
	Stores(name string) bool
	SetReluctant(reluctant bool)
}

// Disk is the part of stall.Detector that a Ranking uses.
type Disk interface {
	Stalled() bool
	Obstruction() string
}

// Space is the part of space.Monitor that a Ranking uses.
type Space interface {
	Low() bool
	Spacious(name string) bool
}

// Routes is the part of reach.Routes that a Ranking uses.
type Routes interface {
	Lacking() int
	Pending(name string) bool
}

// Handoff is the part of handoff.Coordinator that a Ranking uses.
type Handoff interface {
	Resign(cause string, suits func(name string) bool)
	GiveWay(suits func(name string) bool)
}

// Config is what a Ranking needs.
type Config struct {
	Host    Host
	Peers   *frame.Peers
	Ticks   *tick.Counter
	Replica Replica
	Disk    Disk
	Space   Space
	Routes  Routes
	Handoff Handoff
	Linked  func() []string // the linked processes, sorted
	Avoids  func() bool     // this member leads only if no other member is as fit
	// Uplinks returns the number of a member's connections to hubs. A leader may have fewer than
	// another member for UplinkDelay.
	Uplinks     func(name string) int
	UplinkDelay time.Duration
}

// Ranking ranks the members for one session.
type Ranking struct {
	cfg    Config
	others map[string]*other // the linked processes
	own    rank

	stallEnds     uint64 // tick until which this member has stalled lately
	encoded, sent []byte // this member's report
	// A member has caught up if it stores the log up to mark, which is an earlier commit index.
	mark, nextMark uint64
}

// other is what is known of a linked process.
type other struct {
	report   report
	reported bool
	rank     rank
	// betterTicks says for how long it has been better than this member in each handicap.
	betterTicks [handicaps]uint64
	// worseTicks rises up to linkTicks while it is worse in a handicap, and falls at other times.
	worseTicks [handicaps]uint64
	// splitTicks says for how long it has lacked a link to a member that this member is linked with.
	splitTicks uint64
}

// New returns a Ranking that knows no other member yet.
func New(cfg Config) *Ranking { return &Ranking{cfg: cfg, others: make(map[string]*other)} }

// Linked records a new link. The next review sends this member's report over it.
func (r *Ranking) Linked(name string) { r.others[name], r.sent = &other{}, nil }

// Unlinked forgets a process whose link is lost.
func (r *Ranking) Unlinked(name string) { delete(r.others, name) }

// Receive takes the body of a frame.Fitness.
func (r *Ranking) Receive(from string, body []byte) error {
	received, err := decodeReport(body)
	if o := r.others[from]; err == nil && o != nil {
		o.report, o.reported = received, true
	}
	return err
}

// Tick reports this member's fitness, ranks the others, and begins a handoff if one is due.
func (r *Ranking) Tick() {
	c := &r.cfg
	if !c.Ticks.Every(reviewTicks) {
		return
	}
	status, _ := c.Replica.Raft()
	if c.Ticks.Every(markTicks) {
		r.mark, r.nextMark = r.nextMark, status.Commit
	}
	own := r.measure()
	r.announce(&own)
	r.own = rankOf(c.Peers.Self, &own, c.Peers.Members, c.Uplinks(c.Peers.Self))
	willing := false
	for _, name := range c.Linked() {
		o := r.others[name]
		r.review(name, o)
		willing = willing || name != status.Leader.Name && !o.report.avoids
	}
	c.Replica.SetReluctant(own.avoids && willing)
	if status.Role == replication.Leader {
		r.yield()
	}
}

// measure returns this member's report.
func (r *Ranking) measure() report {
	c := &r.cfg
	if c.Disk.Stalled() {
		r.stallEnds = c.Ticks.Now() + stallMemoryTicks
	}
	return report{stalled: c.Disk.Stalled(), stalledLately: c.Ticks.Now() < r.stallEnds, lowOnSpace: c.Space.Low(), avoids: c.Avoids(),
		behind: !c.Host.KeepsUp(), unrouted: c.Routes.Lacking(), linked: c.Linked()}
}

// announce sends a report if it has changed, and once a second because a full link drops frames.
func (r *Ranking) announce(own *report) {
	r.encoded = own.appendTo(r.encoded[:0])
	if changed := !bytes.Equal(r.encoded, r.sent); changed {
		r.sent = bytes.Clone(r.encoded)
	} else if !r.cfg.Ticks.Every(tick.PerSecond) {
		return
	}
	for _, name := range own.linked {
		r.cfg.Peers.Send(name, frame.Fitness, r.sent)
	}
}

// review ranks a linked process anew.
func (r *Ranking) review(name string, o *other) {
	c := &r.cfg
	o.rank = rankOf(name, &o.report, c.Peers.Members, c.Uplinks(name))
	for h := range handicaps {
		o.betterTicks[h] = extend(o.betterTicks[h], o.reported && o.rank[h] < r.own[h])
		if o.reported && o.rank[h] > r.own[h] {
			o.worseTicks[h] = min(o.worseTicks[h]+reviewTicks, linkTicks)
		} else {
			o.worseTicks[h] -= min(o.worseTicks[h], reviewTicks)
		}
	}
	o.splitTicks = extend(o.splitTicks, len(r.missingLinks(name, o)) > 0)
}

// extend returns for how many ticks a condition has held after one more review.
func extend(ticks uint64, holds bool) uint64 {
	if holds {
		return ticks + reviewTicks
	}
	return 0
}

// yield makes this leader hand over if it has a reason to.
func (r *Ranking) yield() {
	first := handicaps
	for _, name := range r.cfg.Linked() {
		if h, yields := r.reasonToYield(name); yields {
			first = min(first, h)
		}
	}
	if first == handicaps {
		return
	}
	suits := func(name string) bool {
		h, yields := r.reasonToYield(name)
		return yields && h == first
	}
	switch first {
	case stalled:
		r.cfg.Handoff.Resign(r.cfg.Disk.Obstruction(), suits)
	case avoids:
		r.cfg.Handoff.GiveWay(suits)
	default:
		r.cfg.Handoff.Resign(causes[first], suits)
	}
}

// reasonToYield returns the handicap for which this leader should give way to a member now, if any.
func (r *Ranking) reasonToYield(name string) (handicap, bool) {
	o := r.others[name]
	if o == nil || !o.reported {
		return 0, false
	}
	// A member that was worse until a moment ago still counts as worse. Otherwise a link that drops briefly
	// would let a later handicap undo the handoff that was made for this link.
	rank := o.rank
	for h := unlinked; h < handicaps; h++ { // the earlier handicaps end slowly by themselves
		if rank[h] == r.own[h] && o.worseTicks[h] > 0 {
			rank[h]++
		}
	}
	return r.own.reasonToYield(rank, func(h handicap) bool { return r.counts(h, name, o) && r.cfg.Replica.Stores(name) })
}

// counts reports whether a handicap of this leader, in which a member is better, is worth a handoff now.
func (r *Ranking) counts(h handicap, name string, o *other) bool {
	c := &r.cfg
	if h == stalled {
		return c.Disk.Obstruction() != ""
	}
	// A member that is leaving would hand the leadership back.
	if _, steady := c.Host.LeadTerm(); !steady || !c.Host.Lists(name) {
		return false
	}
	switch h {
	case lowOnSpace:
		return c.Space.Spacious(name)
	case unlinked:
		return o.betterTicks[h] >= linkTicks && r.caughtUp(name)
	case unrouted:
		return o.betterTicks[h] >= routeTicks && r.caughtUp(name)
	case fewUplinks:
		return o.betterTicks[h] >= tick.Count(c.UplinkDelay) && r.caughtUp(name) && !c.Routes.Pending(name)
	case avoids:
		return r.caughtUp(name) && !c.Routes.Pending(name)
	}
	return false
}

// caughtUp reports whether a member could take over from this leader without a long pause.
func (r *Ranking) caughtUp(name string) bool {
	o := r.others[name]
	return o != nil && o.reported && !o.report.behind && slices.ContainsFunc(r.cfg.Replica.Progress(), func(p replication.Progress) bool {
		return p.Voter.Name == name && p.Active && p.Replicating && p.Match >= r.mark
	})
}

// Compare orders two members as successors of this leader, the better one first. A member that has
// caught up comes before one that has not, because clients wait during a handoff.
func (r *Ranking) Compare(a, b string) int {
	readyA, readyB := r.caughtUp(a), r.caughtUp(b)
	if !readyA || !readyB {
		return cmp.Compare(count(readyB), count(readyA))
	}
	return r.others[a].rank.compare(r.others[b].rank)
}
