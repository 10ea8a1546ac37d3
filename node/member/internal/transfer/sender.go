package transfer

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
	"holdfast/replication"
	"holdfast/wal"
)

const (
	chunksInFlight = 8
	// resumeTicks is how long a receiver that is linked again may take to ask for the rest. A
	// receiver that has the whole snapshot does not ask.
	resumeTicks = 50 // 1 s
	// repairTicks is how long one chunk waits for repairs. It is well below the receiver's timeout.
	repairTicks = 3 * tick.PerSecond
)

// SenderReplica is the part of replica.Replica that a Sender uses.
type SenderReplica interface {
	Raft() (status replication.Status, holding bool)
	LogFacts(index uint64) (protocol.Configuration, uint64, []protocol.Founding)
	PaceLearners(bytes int)
}

// Checkpoints is the part of checkpoint.Checkpointer that a Sender uses.
type Checkpoints interface {
	Index() uint64
	AppliedBytes() int
	Pin(to string, start func())
	Unpin()
	CancelWaiting(to string)
}

// Retention is the part of retention.Policy that a Sender uses.
type Retention interface {
	AppliedBytes() int64
	SnapshotSent(to string, last, tookTicks uint64)
}

// Repairs is the part of repair.Repairer that a Sender uses.
type Repairs interface {
	Tried(index uint64) bool
	Hopeless(index uint64) bool
}

// SenderConfig is what a Sender needs.
type SenderConfig struct {
	Peers       *frame.Peers
	Ticks       *tick.Counter
	Logger      *slog.Logger
	Store       *wal.Store
	Replica     SenderReplica
	Checkpoints Checkpoints
	Retention   Retention
	Repairs     Repairs
	ChunkBytes  int
	Background  func(work, done func())
	StoreFailed func(err error)
}

// Sender sends snapshots. It reads chunks in the background in short transactions, so that neither
// the loop nor the reuse of pages waits for a receiver.
type Sender struct {
	cfg       SenderConfig
	transfers []*outgoing
	pace      pace
}

// outgoing is one snapshot that is being sent.
type outgoing struct {
	to      string
	id      uint64
	export  *wal.Export
	end     uint64 // the last index of the snapshot
	started uint64 // tick
	heard   uint64 // tick of the last acknowledgement, or started

	number      uint64    // the newest chunk that was read
	queued      uint64    // the newest chunk that the link took
	acked       uint64    // the newest chunk that is on the receiver's disk
	flight      []message // the chunks after acked, up to number
	sent, total int64     // bytes

	last     bool // the link took the last chunk
	reading  bool // a chunk is being read
	stopped  bool // the transfer ends as soon as no chunk is being read
	released bool // the export is closed and the checkpoint is unpinned

	// These ticks are zero unless the next chunk has met a hole.
	retryAt uint64 // it is read again
	carryAt uint64 // it waits for no more repairs

	// interrupted is true from the loss of the link until the receiver asks for the rest, which
	// it may do until the tick deadline.
	interrupted bool
	broken      uint64 // tick at which the link first broke
	deadline    uint64
}

// NewSender returns a Sender without transfers.
func NewSender(cfg SenderConfig) *Sender { return &Sender{cfg: cfg} }

// Progress returns the bytes sent to a member and the estimated total, or false if it gets no snapshot.
func (s *Sender) Progress(to string) (done, total int64, ok bool) {
	for _, x := range s.transfers {
		if x.to == to {
			return x.sent, x.total, true
		}
	}
	return 0, 0, false
}

func (s *Sender) find(to string, id uint64) *outgoing {
	for _, x := range s.transfers {
		if x.to == to && x.id == id {
			return x
		}
	}
	return nil
}

func (s *Sender) receive(from string, m message) {
	x := s.find(from, m.ID)
	switch {
	case m.Type == typeRequest && x != nil && !x.stopped:
		s.resume(x, m.Number)
	case m.Type == typeRequest && m.Number > 0:
		s.refuse(from, m.ID, "it no longer has that snapshot")
	case m.Type == typeRequest:
		s.accept(from, m.ID)
	case x == nil:
	case m.Type == typeAck:
		s.acknowledged(x, m.Number)
	case m.Type == typeCancel:
		s.stop(x)
	}
}

func (s *Sender) refuse(to string, id uint64, reason string) {
	s.cfg.Peers.Send(to, frame.Snapshot, message{Type: typeRefusal, ID: id, Data: []byte(reason)}.encode())
}

// accept schedules a transfer as of a fresh checkpoint, or as of the newest one while another
// transfer runs. Only a leader sends, because its applied entries are committed and no member knows
// more. It need not have committed an entry of its own term yet: the voter that asks may be the very
// one whose acknowledgement is missing for that.
func (s *Sender) accept(to string, id uint64) {
	status, holding := s.cfg.Replica.Raft()
	if !holding || status.Role != replication.Leader {
		s.refuse(to, id, "it is not the leader")
		return
	}
	// The new request replaces all earlier requests of that member.
	for _, x := range slices.Clone(s.transfers) {
		if x.to == to {
			s.stop(x)
		}
	}
	s.cfg.Checkpoints.CancelWaiting(to)
	s.cfg.Checkpoints.Pin(to, func() { s.start(to, id) })
}

// start begins to send the store as of the pinned checkpoint.
func (s *Sender) start(to string, id uint64) {
	if s.find(to, id) != nil { // requested twice, over two links, while a checkpoint was made
		s.cfg.Checkpoints.Unpin()
		return
	}
	status, _ := s.cfg.Replica.Raft()
	// This member may have been deposed since the request. Beyond status.Durable its disk may
	// then hold other entries than the committed ones.
	end := wal.Extent{Last: max(min(status.Commit, status.Durable), s.cfg.Checkpoints.Index())}
	end.Configuration, end.Epoch, end.Foundings = s.cfg.Replica.LogFacts(end.Last)
	export, err := s.cfg.Store.Export(end)
	if err != nil {
		// This is not corruption, because nothing was read. The store may have founded a
		// lineage, which ends this session.
		s.cfg.Checkpoints.Unpin()
		s.refuse(to, id, err.Error())
		return
	}
	now := s.cfg.Ticks.Now()
	x := &outgoing{to: to, id: id, export: export, end: end.Last, started: now, heard: now}
	s.transfers = append(s.transfers, x)
	s.cfg.Logger.Info("sending snapshot", "to", to, "checkpoint", s.cfg.Checkpoints.Index())
	s.advance(x)
}

// advance sends the chunks that were read. Then it reads the next chunk if the window and the pace
// allow that, or ends a transfer that is complete or stopped.
func (s *Sender) advance(x *outgoing) {
	x.send(s.cfg.Peers)
	switch {
	case x.reading:
	case x.stopped, x.last && x.acked == x.number:
		s.remove(x)
	case s.cfg.Ticks.Now() < x.retryAt:
	case !x.allRead() && x.number-x.acked < chunksInFlight && s.pace.allows(s.cfg.Ticks.Now()):
		x.reading = true
		s.readChunk(x)
	}
}

func (s *Sender) readChunk(x *outgoing) {
	m := message{Type: typeChunk, ID: x.id, Number: x.number + 1}
	var failure error
	s.cfg.Background(func() {
		chunk, last, err := x.export.Next(s.cfg.ChunkBytes)
		if err != nil {
			failure = err
			return
		}
		if last {
			m.Type = typeEnd
		}
		sent, total := x.export.Progress()
		m.Sent, m.Total, m.Data = uint64(sent), uint64(total), chunk
	}, func() {
		x.reading = false
		if hole, ok := errors.AsType[*wal.HoleError](failure); ok && s.passHole(x, hole.Index) {
			s.advance(x)
			return
		}
		if failure != nil {
			s.remove(x)
			s.cfg.StoreFailed(fmt.Errorf("read the store for a snapshot: %w", failure))
			return
		}
		x.number, x.retryAt, x.carryAt = m.Number, 0, 0
		x.sent, x.total = int64(m.Sent), int64(m.Total)
		x.flight = append(x.flight, m)
		s.pace.read(len(m.Data))
		s.advance(x)
	})
}

// passHole lets a transfer wait for the repair of an entry, or carry its holes. The receiver then repairs
// them like its own. It returns false if neither is possible, which happens only below level 4.
func (s *Sender) passHole(x *outgoing, index uint64) bool {
	now := s.cfg.Ticks.Now()
	if x.carryAt == 0 {
		x.carryAt = now + repairTicks
	}
	if (s.cfg.Repairs.Tried(index) || now >= x.carryAt) && x.export.CarryHoles() {
		return true
	}
	x.retryAt = now + 1
	return !s.cfg.Repairs.Hopeless(index)
}

// allRead reports whether the last chunk has been read.
func (x *outgoing) allRead() bool {
	n := len(x.flight)
	return x.last || n > 0 && x.flight[n-1].Type == typeEnd
}

// send queues as many chunks as the link takes. The others follow on a later tick, or when the
// receiver asks for the rest.
func (x *outgoing) send(peers *frame.Peers) {
	if x.stopped || x.interrupted {
		return
	}
	for i := range x.flight {
		m := &x.flight[i]
		if m.Number <= x.queued {
			continue
		}
		if !peers.Send(x.to, frame.Snapshot, m.header(), m.Data) {
			return
		}
		x.queued, x.last = m.Number, x.last || m.Type == typeEnd
	}
}

func (s *Sender) acknowledged(x *outgoing, number uint64) {
	x.heard = s.cfg.Ticks.Now()
	x.acked = max(x.acked, min(number, x.number))
	x.flight = slices.DeleteFunc(x.flight, func(m message) bool { return m.Number <= x.acked })
	s.advance(x)
}

// Unlinked keeps the transfers to a member whose link broke, so that the member can resume them.
func (s *Sender) Unlinked(name string) {
	for _, x := range s.transfers {
		if x.to != name {
			continue
		}
		if !x.interrupted { // otherwise the link broke again before the receiver could resume
			x.interrupted, x.broken = true, s.cfg.Ticks.Now()
		}
		x.deadline = x.broken + timeoutTicks
		if x.last { // any lost chunk is still in x.flight
			s.release(x)
		}
	}
}

// Linked gives a receiver that is linked again a moment to ask for the rest.
func (s *Sender) Linked(name string) {
	for _, x := range s.transfers {
		if x.to == name && x.interrupted {
			x.deadline = min(x.deadline, s.cfg.Ticks.Now()+resumeTicks)
		}
	}
}

// resume continues after the chunks that the receiver has received, but perhaps not written yet.
func (s *Sender) resume(x *outgoing, received uint64) {
	x.interrupted = false
	received = min(received, x.number)
	x.queued, x.heard = received, s.cfg.Ticks.Now()
	s.cfg.Logger.Info("sending the rest of the snapshot", "to", x.to, "sent", x.sent, "total", x.total, "again", x.number-received)
	s.advance(x)
}

// Tick stops a transfer whose receiver is silent, and throttles the joining members for this tick.
func (s *Sender) Tick() {
	s.expire()
	now, applied := s.cfg.Ticks.Now(), s.cfg.Retention.AppliedBytes()
	inLastTick := applied - s.pace.applied
	s.pace.tick(now, applied)
	s.cfg.Replica.PaceLearners(s.pace.log(now, inLastTick))
	for _, x := range slices.Clone(s.transfers) {
		s.advance(x)
	}
}

func (s *Sender) expire() {
	now := s.cfg.Ticks.Now()
	for _, x := range s.transfers {
		switch {
		case x.stopped:
		case x.interrupted && now >= x.deadline, !x.interrupted && now-x.heard > timeoutTicks:
			if !x.last { // otherwise the receiver most likely has the whole snapshot
				s.cfg.Logger.Warn("snapshot transfer aborted: the receiver timed out", "to", x.to, "sent", x.sent, "total", x.total)
			}
			s.stop(x)
			return // the list has changed; the next tick checks the other transfers
		}
	}
}

// YieldToCheckpoint stops all transfers if half of the disk's reserve is in use, and entries applied
// since the last checkpoint take a good part of it. Only a checkpoint frees space, and there is none
// during a transfer. The receivers ask again. Spare is the space beyond the reserve, in bytes.
func (s *Sender) YieldToCheckpoint(spare, reserve int64) {
	if !needsCheckpoint(s.cfg.Checkpoints, spare, reserve) {
		return
	}
	for _, x := range slices.Clone(s.transfers) {
		if x.last { // the rest is in flight
			s.release(x)
		}
		if x.stopped || x.last {
			continue
		}
		s.cfg.Logger.Warn("snapshot transfer aborted: the disk is nearly full, and the transfer keeps space from being freed", "to", x.to, "sent", x.sent, "total", x.total)
		s.refuse(x.to, x.id, "its disk is nearly full")
		s.stop(x)
	}
}

func needsCheckpoint(checkpoints Checkpoints, spare, reserve int64) bool {
	return spare <= -reserve/2 && int64(checkpoints.AppliedBytes()) >= reserve/4
}

func (s *Sender) stop(x *outgoing) {
	x.stopped = true
	s.advance(x)
}

func (s *Sender) remove(x *outgoing) {
	s.release(x)
	s.transfers = slices.DeleteFunc(s.transfers, func(y *outgoing) bool { return y == x })
}

// release closes the export and allows checkpoints again. A snapshot whose chunks have all left
// counts as sent even without the last acknowledgement, because the receiver installs it at once,
// and that ends the receiver's session and its link.
func (s *Sender) release(x *outgoing) {
	if x.released {
		return
	}
	x.released = true
	if x.last {
		took := s.cfg.Ticks.Since(x.started)
		s.cfg.Logger.Debug("snapshot sent", "to", x.to, "bytes", x.sent, "last", x.end, "took", tick.Duration(took))
		s.cfg.Retention.SnapshotSent(x.to, x.end, took)
	}
	s.cfg.Checkpoints.Unpin()
	x.export.Close()
}

// Close ends all transfers. No background work may be running.
func (s *Sender) Close() {
	for _, x := range s.transfers {
		x.export.Close()
	}
	s.transfers = nil
}
