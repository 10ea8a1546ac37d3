// Package rank keeps client messages from going to a leader that is gone or to a member that hangs.
//
// The NATS servers prefer subscribers of a higher rank. When the leader changes, every member
// takes a rank above all that it knows. When a member is silent, every other member takes a rank
// above that member's. A member returns to rank 0 when no stale subscriber can be left: either all
// members have been linked and responsive for a while, or the last change was long ago. Members
// report their ranks to each other, so a process that starts also outranks a host that vanished
// before it started.
//
// Some messages still go to a vanished host and are lost, until the routes to that host are
// closed, which happens well within staleRouteTime. These are next to none (see bus.Link.SetRank),
// or a full share if the host's rank is equal. Ranks can be equal in only two cases. The first is
// more than maxRank changes of leader, each within staleRouteTime of the one before, while some
// member is missing or has been back for less than relinkTime. The second is a member that hangs,
// because no rank falls then. No lost message was acknowledged, and its client sends it again.
//
// A [Ranker] belongs to the process and outlives its sessions. It also tells other components
// which members are linked and responsive.
package rank

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
)

const (
	// maxRank is the highest rank that the bus supports.
	maxRank = 3
	// staleRouteTime is how long the NATS servers may still give messages to a leader whose host
	// has vanished. It is the time until they close their routes to that host, plus a margin.
	staleRouteTime = 30 * time.Second
	// relinkTime replaces staleRouteTime once the member is linked again. Either it is the same
	// process, which knows the new leader by then, or its host resets the connections of the old
	// process when they are used. The NATS servers use theirs every two seconds.
	relinkTime = 3 * time.Second
	// silence is how long a linked member may send nothing. A member reports its free space five
	// times a second unless its loop hangs. While it hangs, the NATS servers give it a share of
	// the direct reads, and a share of all messages if it still believes that it leads.
	silence = 2 * time.Second
)

// Bus sets this member's rank in the NATS server.
type Bus interface{ SetRank(rank int) }

// Ranker chooses the rank of this member.
type Ranker struct {
	self   string
	bus    Bus
	others int                         // the number of other members
	send   func(to string, s standing) // to a linked member

	standing
	now    uint64            // ticks since the process began
	leader string            // the last leader seen; "" at first
	since  uint64            // tick at which the rank was last raised or confirmed
	linked []string          // the linked members, sorted
	spoke  map[string]uint64 // tick at which each of them was last heard
	whole  uint64            // tick at which a link last came up
	lost   uint64            // tick at which a link was last lost
	ranks  map[string]int    // the rank that each member reported last
}

// standing is the body of a frame.Rank.
type standing struct {
	// term is the newest term in which the member knows a leader. Its rank is above that of the
	// leaders of earlier terms.
	term uint64
	rank int
}

// New returns a Ranker at rank 0 for a cluster of the given size. Send sends a frame.Rank.
func New(self string, members int, bus Bus, send func(to string, body []byte)) *Ranker {
	return &Ranker{
		self: self, bus: bus, others: members - 1,
		send:  func(to string, s standing) { send(to, s.encode()) },
		ranks: make(map[string]int), spoke: make(map[string]uint64),
	}
}

// SetOthers changes the number of other members.
func (r *Ranker) SetOthers(count int) { r.others = count }

// ForgetLinks is called before a session begins, because a new session has no links.
func (r *Ranker) ForgetLinks() { r.linked = nil }

// Linked records a new link, and sends this member's rank over it.
func (r *Ranker) Linked(name string) {
	if at, found := slices.BinarySearch(r.linked, name); !found {
		r.linked = slices.Insert(r.linked, at, name)
	}
	r.whole, r.spoke[name] = r.now, r.now
	r.send(name, r.standing)
}

// Unlinked records the loss of a link.
func (r *Ranker) Unlinked(name string) {
	if at, found := slices.BinarySearch(r.linked, name); found {
		r.linked = slices.Delete(r.linked, at, at+1)
	}
	r.lost = r.now
}

// Heard records a sign of life from a member.
func (r *Ranker) Heard(name string) { r.spoke[name] = r.now }

func (r *Ranker) silent(name string) bool { return r.now-r.spoke[name] >= tick.Count(silence) }

// IsLinked reports whether a member is linked.
func (r *Ranker) IsLinked(name string) bool {
	_, linked := slices.BinarySearch(r.linked, name)
	return linked
}

// Responsive reports whether a member is linked and not silent.
func (r *Ranker) Responsive(name string) bool { return r.IsLinked(name) && !r.silent(name) }

// AllResponsive reports whether all other members are linked and none is silent.
func (r *Ranker) AllResponsive() bool {
	return len(r.linked) == r.others && !slices.ContainsFunc(r.linked, r.silent)
}

// Receive takes the body of a frame.Rank.
func (r *Ranker) Receive(from string, body []byte) error {
	s, err := decodeStanding(body)
	if err == nil {
		r.adopt(from, s)
	}
	return err
}

// adopt takes over a higher rank, because its sender knows of a change that this member has
// missed. It also takes the term, so that the same change raises the rank only once. The frame
// counts as a sign of life: a member that hung sends its rank before its next report.
func (r *Ranker) adopt(name string, s standing) {
	r.Heard(name)
	r.ranks[name] = s.rank
	if s.rank > r.rank {
		r.term = max(r.term, s.term)
		r.set(s.rank)
	}
}

// Follow records the leader of a term, or "" for none. The owner calls it before the leader's
// front ends subscribe.
func (r *Ranker) Follow(leader string, term uint64) {
	if leader == "" || leader == r.leader && term == r.term {
		return
	}
	known := leader == r.leader || term <= r.term
	first := r.leader == ""
	r.leader, r.term = leader, max(r.term, term)
	if known {
		return
	}
	highest := r.rank
	for _, rank := range r.ranks {
		highest = max(highest, rank)
	}
	// The first leader that a process sees is not a change, unless that leader is this process
	// and other members have seen an earlier leader.
	if !first || leader == r.self && highest > 0 {
		r.set(min(highest+1, maxRank))
	}
}

// Tick outranks silent members, and returns to rank 0 when that is safe.
func (r *Ranker) Tick() {
	r.now++
	for _, name := range r.linked {
		if r.silent(name) {
			r.set(min(max(r.rank, r.ranks[name]+1), maxRank))
		}
	}
	if r.rank == 0 {
		return
	}
	if r.AllResponsive() {
		if r.now-max(r.since, r.whole) >= tick.Count(relinkTime) {
			r.set(0)
		}
		return
	}
	if r.now-max(r.since, r.lost) >= tick.Count(staleRouteTime) {
		// Keep the ranks of linked members: one of them may have vanished a moment ago.
		maps.DeleteFunc(r.ranks, func(name string, _ int) bool { return !r.IsLinked(name) })
		r.set(0)
	}
}

func (r *Ranker) set(rank int) {
	if rank >= r.rank {
		r.since = r.now
	}
	if rank == r.rank {
		return
	}
	r.rank = rank
	r.bus.SetRank(rank)
	for _, name := range r.linked {
		r.send(name, r.standing)
	}
}

func (s standing) encode() []byte {
	return binary.LittleEndian.AppendUint64([]byte{byte(s.rank)}, s.term)
}

func decodeStanding(body []byte) (standing, error) {
	r := protocol.Reader{Rest: body}
	s := standing{rank: int(r.Byte()), term: r.Uint64()}
	if s.rank > maxRank {
		r.Fail()
	}
	return s, r.Done("rank")
}
