// Package readindex makes reads linearizable on every member. A front end requests a barrier, and
// the barrier ends once this member has applied everything that was acknowledged before the request.
//
// The leader proves with a round of heartbeats that it still leads. A follower asks the leader
// for the index that the read must see (Raft thesis, section 6.4):
//
//  1. The follower sends a request that names its lineage.
//  2. The leader of that lineage starts a round of heartbeats after the request has arrived, and
//     responds with its commit index of that moment. Every other member refuses.
//  3. The follower ends the barrier once it has applied that index. If no response comes or the
//     leader changes, the barrier fails, and the front end asks again.
package readindex

import (
	"slices"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
	"holdfast/replication"
)

const (
	// timeoutTicks is how long a follower waits for the leader's response, which takes up to three
	// round trips. A broken link or a new leader ends the wait at once.
	timeoutTicks = 250 // 5 s
	// remoteContexts is the lowest context of a barrier for another member. The contexts of the
	// front ends are far below it.
	remoteContexts = 1 << 63
)

// Replica is the part of replica.Replica that Barriers uses.
type Replica interface {
	Raft() (status replication.Status, holding bool)
	ReadBarrier(context uint64)
}

// Config is what Barriers needs.
type Config struct {
	Peers   *frame.Peers
	Ticks   *tick.Counter
	Replica Replica
	Lineage protocol.Lineage
	// Applied returns the index of the newest applied entry.
	Applied func() uint64
	// Done ends a barrier. It is never called from within Request.
	Done func(context uint64, ok bool)
}

// Barriers holds the read barriers of one session.
type Barriers struct {
	cfg Config

	asked     []askedRead        // wait for the leader's response
	confirmed []replication.Read // wait until their index is applied, in ascending order
	refused   []uint64           // contexts that the next Settle fails

	remote     map[uint64]remoteRead // requests of other members, by the context given to the replica
	lastRemote uint64
}

type askedRead struct {
	context uint64
	leader  string
	since   uint64 // tick
}

type remoteRead struct {
	from    string
	context uint64 // chosen by that member
}

// New returns an empty set of barriers.
func New(cfg Config) *Barriers { return &Barriers{cfg: cfg, remote: make(map[uint64]remoteRead)} }

// Request begins a barrier.
func (b *Barriers) Request(context uint64) {
	status, holding := b.cfg.Replica.Raft()
	if holding && status.Role == replication.Leader {
		b.cfg.Replica.ReadBarrier(context)
		return
	}
	request := message{Context: context, Lineage: b.cfg.Lineage}
	if !holding || status.Leader.Name == "" || !b.cfg.Peers.Send(status.Leader.Name, frame.ReadRequest, request.encode()) {
		b.refused = append(b.refused, context)
		return
	}
	b.asked = append(b.asked, askedRead{context: context, leader: status.Leader.Name, since: b.cfg.Ticks.Now()})
}

// ReceiveRequest takes the body of a frame.ReadRequest.
func (b *Barriers) ReceiveRequest(from string, body []byte) error {
	request, err := decodeMessage(body)
	if err != nil {
		return err
	}
	status, holding := b.cfg.Replica.Raft()
	if !holding || status.Role != replication.Leader || request.Lineage != b.cfg.Lineage {
		b.respond(remoteRead{from, request.Context}, false, 0)
		return nil
	}
	b.lastRemote++
	b.remote[remoteContexts|b.lastRemote] = remoteRead{from, request.Context}
	b.cfg.Replica.ReadBarrier(remoteContexts | b.lastRemote)
	return nil
}

func (b *Barriers) respond(to remoteRead, granted bool, index uint64) {
	response := message{Context: to.context, Lineage: b.cfg.Lineage, Granted: granted, Index: index}
	b.cfg.Peers.Send(to.from, frame.ReadResponse, response.encode())
}

// ReceiveResponse takes the body of a frame.ReadResponse.
func (b *Barriers) ReceiveResponse(from string, body []byte) error {
	response, err := decodeMessage(body)
	if err != nil {
		return err
	}
	b.asked = slices.DeleteFunc(b.asked, func(a askedRead) bool {
		if a.leader != from || a.context != response.Context || response.Lineage != b.cfg.Lineage {
			return false
		}
		if response.Granted {
			b.confirm(replication.Read{Context: a.context, Index: response.Index})
		} else {
			b.refused = append(b.refused, a.context)
		}
		return true
	})
	return nil
}

// Tick gives up the requests that have timed out or whose leader was replaced.
func (b *Barriers) Tick() { b.abandon("") }

// Unlinked also gives up the requests that went to a member whose link is lost.
func (b *Barriers) Unlinked(name string) { b.abandon(name) }

func (b *Barriers) abandon(unlinked string) {
	status, _ := b.cfg.Replica.Raft()
	b.asked = slices.DeleteFunc(b.asked, func(a askedRead) bool {
		lost := a.leader == unlinked || a.leader != status.Leader.Name || b.cfg.Ticks.Since(a.since) > timeoutTicks
		if lost {
			b.refused = append(b.refused, a.context)
		}
		return lost
	})
}

// Settle takes the barriers that the replica has confirmed or dropped, and fails those that were
// refused since the last call. The owner calls it on every turn of its loop.
func (b *Barriers) Settle(ready []replication.Read, dropped []uint64) {
	for _, read := range ready {
		if remote, ok := b.takeRemote(read.Context); ok {
			b.respond(remote, true, read.Index)
			continue
		}
		b.confirm(read)
	}
	for _, context := range dropped {
		if remote, ok := b.takeRemote(context); ok {
			b.respond(remote, false, 0)
			continue
		}
		b.cfg.Done(context, false)
	}
	refused := b.refused
	b.refused = nil
	for _, context := range refused {
		b.cfg.Done(context, false)
	}
}

func (b *Barriers) takeRemote(context uint64) (remoteRead, bool) {
	remote, ok := b.remote[context]
	delete(b.remote, context)
	return remote, ok
}

func (b *Barriers) confirm(read replication.Read) {
	b.confirmed = append(b.confirmed, read)
	b.PassApplied()
}

// PassApplied ends the barriers whose index is applied. The owner calls it after applying entries.
func (b *Barriers) PassApplied() {
	passed := 0
	for passed < len(b.confirmed) && b.confirmed[passed].Index <= b.cfg.Applied() {
		b.cfg.Done(b.confirmed[passed].Context, true)
		passed++
	}
	b.confirmed = append(b.confirmed[:0], b.confirmed[passed:]...)
}
