// Package digest raises an alarm when members that applied the same log hold different states.
//
// Digests can be compared only at the same index, and busy members are never there at the same
// moment. So the log chooses the index: each member takes a digest after the first entry of
// every digestPeriod of the log's clock. It also takes one when it has applied nothing for a
// second, which covers an idle cluster. Once a second it sends its newest digests to the
// other members and compares them with theirs.
//
// The alarm only reports. It changes no decision and is not stored: after a restart the next
// digests raise it again.
package digest

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
)

const (
	// digestPeriod is the time on the log's clock between two digests of a busy log.
	digestPeriod = int64(5 * time.Second)
	// keptDigests is how many digests a member keeps and reports. A member that lags by more
	// periods than that is compared once it has caught up.
	keptDigests = 8
)

// State is the part of the state machine that a Comparison reads.
type State interface {
	Applied() uint64
	Stamp() int64
	Summary() uint64
}

// Comparison compares this member's digests with those of the others, for one session.
type Comparison struct {
	self      string
	peers     *frame.Peers
	logger    *slog.Logger
	broadcast func(kind byte, body []byte)

	ticks     uint64
	period    int64  // of the last applied entry
	lastIndex uint64 // applied a second ago
	taken     bool   // a digest was taken in this second

	reports     map[string]digestReport // the newest of each member, this one included
	differences map[string]difference   // by the member whose state differs from this one's
	alarms      []string
}

// digestReport is the body of a frame.Digests.
type digestReport struct {
	store   protocol.StoreID
	lineage protocol.Lineage
	digests []stateDigest // oldest first
}

// stateDigest is the summary of a member's state at a position in the log.
type stateDigest struct {
	position logPosition
	summary  uint64
}

// logPosition has the timestamp as well as the index, so that digests of two different logs are
// not compared. That would be another fault, with another remedy.
type logPosition struct {
	index     uint64
	timestamp int64
}

// difference says where the states of two members differed, and which of them is wrong.
type difference struct {
	index    uint64
	majority []string // the members that agree, if they are a majority
	others   []string // those of the two compared members that are not among them
}

// New returns the comparison for a store whose newest applied entry has the given timestamp.
func New(peers *frame.Peers, identity protocol.Identity, timestamp int64, logger *slog.Logger) *Comparison {
	return &Comparison{
		self: peers.Self, peers: peers, logger: logger, broadcast: peers.Broadcast,
		period:      timestamp / digestPeriod,
		reports:     map[string]digestReport{peers.Self: {store: identity.Store, lineage: identity.Lineage}},
		differences: make(map[string]difference),
	}
}

// Alarms returns the alarms about members whose states differ although they applied the same
// log. Each names the members, the index and the remedy. The list must not be changed.
func (c *Comparison) Alarms() []string { return c.alarms }

// EntryApplied is called after every entry. A member that catches up passes many periods in a
// second, and takes a digest for only the first of them.
func (c *Comparison) EntryApplied(state State) {
	if period := state.Stamp() / digestPeriod; period != c.period {
		c.period = period
		if !c.taken {
			c.taken = true
			c.takeDigest(state)
		}
	}
}

func (c *Comparison) takeDigest(state State) {
	own, at := c.reports[c.self], logPosition{state.Applied(), state.Stamp()}
	if _, has := own.summaryAt(at); has || len(c.peers.Members) < 2 {
		return
	}
	if len(own.digests) == keptDigests {
		own.digests = slices.Delete(own.digests, 0, 1)
	}
	own.digests = append(own.digests, stateDigest{at, state.Summary()})
	c.reports[c.self] = own
}

// Tick reports and compares the digests once a second.
func (c *Comparison) Tick(state State) {
	if c.ticks++; c.ticks%tick.PerSecond != 0 {
		return
	}
	if state.Applied() == c.lastIndex {
		c.takeDigest(state)
	}
	c.lastIndex, c.taken = state.Applied(), false
	c.broadcast(frame.Digests, c.reports[c.self].encode())
	for _, name := range c.peers.Members {
		if name != c.self {
			c.compareWith(name)
		}
	}
	c.updateAlarms()
}

// Receive takes the body of a frame.Digests.
func (c *Comparison) Receive(from string, body []byte) error {
	report, err := decodeDigestReport(body)
	if err != nil {
		return err
	}
	if before := c.reports[from]; report.store != before.store || report.lineage != before.lineage {
		delete(c.differences, from) // the state that differed is gone
	}
	c.reports[from] = report
	return nil
}

// compareWith lets the newest position that both members have decide. Without such a position
// the last result stands, so an alarm lasts while the other member is down.
func (c *Comparison) compareWith(name string) {
	for _, own := range c.reports[c.self].digests {
		switch summary, has := c.summaryOf(name, own.position); {
		case !has:
		case summary == own.summary:
			delete(c.differences, name)
		default:
			known, differs := c.differences[name]
			if found := c.judge(name, own.position); !differs || found.majority != nil && !found.sameVerdict(known) {
				c.differences[name] = found
			}
		}
	}
}

func (c *Comparison) summaryOf(name string, at logPosition) (summary uint64, has bool) {
	report := c.reports[name]
	summary, has = report.summaryAt(at)
	return summary, has && report.lineage == c.reports[c.self].lineage
}

// judge describes the difference between this member and another at a position.
func (c *Comparison) judge(other string, at logPosition) difference {
	d := difference{index: at.index}
	groups := make(map[uint64][]string)
	for _, name := range c.peers.Members {
		if summary, has := c.summaryOf(name, at); has {
			if groups[summary] = append(groups[summary], name); len(groups[summary]) > len(c.peers.Members)/2 {
				d.majority = groups[summary]
			}
		}
	}
	pair := []string{min(c.self, other), max(c.self, other)}
	d.others = slices.DeleteFunc(pair, func(name string) bool { return slices.Contains(d.majority, name) })
	return d
}

// updateAlarms turns the differences into alarms, and logs each alarm when it begins.
func (c *Comparison) updateAlarms() {
	var distinct []difference
	var alarms []string
	for _, name := range c.peers.Members {
		d, differs := c.differences[name]
		if !differs || slices.ContainsFunc(distinct, d.sameVerdict) {
			continue
		}
		alarm := d.String()
		distinct, alarms = append(distinct, d), append(alarms, alarm)
		if !slices.Contains(c.alarms, alarm) {
			c.logger.Error(alarm)
		}
	}
	if len(alarms) == 0 && len(c.alarms) > 0 {
		c.logger.Info("the states of the members no longer differ")
	}
	c.alarms = alarms
}

func (d difference) sameVerdict(other difference) bool {
	return (d.majority == nil) == (other.majority == nil) && slices.Equal(d.others, other.others)
}

func (d difference) String() string {
	others := strings.Join(d.others, ", ")
	if d.majority == nil {
		return fmt.Sprintf("members have diverged: the states of %s differ at log index %d, and no majority is known to agree; "+
			"start all members, and if this alarm stays, compare their stores with `holdfast inspect` and wipe the member whose data is wrong", others, d.index)
	}
	return fmt.Sprintf("members have diverged: at log index %d the state of %s differs from that of the majority (%s); "+
		"wipe %s: stop the node, move its store directory away and keep it, then start the node, which copies the state from the others",
		d.index, others, strings.Join(d.majority, ", "), others)
}

func (r digestReport) summaryAt(at logPosition) (summary uint64, has bool) {
	for _, d := range r.digests {
		if d.position == at {
			return d.summary, true
		}
	}
	return 0, false
}

func (r digestReport) encode() []byte {
	body := protocol.AppendLineage(binary.LittleEndian.AppendUint64(nil, uint64(r.store)), r.lineage)
	for _, d := range r.digests {
		for _, n := range [...]uint64{d.position.index, uint64(d.position.timestamp), d.summary} {
			body = binary.LittleEndian.AppendUint64(body, n)
		}
	}
	return body
}

func decodeDigestReport(body []byte) (digestReport, error) {
	r := protocol.Reader{Rest: body}
	report := digestReport{store: protocol.StoreID(r.Uint64()), lineage: r.Lineage()}
	for len(r.Rest) > 0 && len(report.digests) < keptDigests {
		report.digests = append(report.digests, stateDigest{logPosition{r.Uint64(), int64(r.Uint64())}, r.Uint64()})
	}
	return report, r.Done("state digests")
}
