package transfer

import (
	"errors"
	"fmt"
	"log/slog"

	"holdfast/mesh"
	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/wal"
)

// writeTimeoutTicks bounds how long the receiver keeps the sender waiting for one write. The sender
// makes no checkpoints in that time.
const writeTimeoutTicks = 3000 // 1 min

// ReceiverReplica is the part of replica.Replica that a Receiver reports to.
type ReceiverReplica interface {
	StageProgress(copied, total uint64, arrived bool)
	Staged(staged mesh.Copy)
	StageFailed(reason string)
	StageLacksRoom(reason string)
}

// ReceiverConfig is what a Receiver needs.
type ReceiverConfig struct {
	Peers      *frame.Peers
	Ticks      *tick.Counter
	Logger     *slog.Logger
	Dir        *wal.Dir
	Store      *wal.Store // the current store, which is only compared with the snapshot
	Replica    ReceiverReplica
	Random     func() uint64
	Background func(work, done func())
	// Progress is called each time another tenth of the snapshot has arrived.
	Progress func(percent uint64)
}

// Receiver receives one snapshot at a time into a staged file.
type Receiver struct {
	cfg     ReceiverConfig
	current *incoming
	// abandoned is a transfer that was given up during a write. Its stage must not be touched
	// until the write is done.
	abandoned  *incoming
	staged     *wal.Stage // a complete snapshot that waits to be installed
	stagedLast uint64     // its last index
}

// incoming is a snapshot that is being received.
type incoming struct {
	from    string
	id      uint64
	stage   *wal.Stage
	started uint64 // tick
	heard   uint64 // tick of the newest chunk or finished write, or started

	received    uint64    // the newest chunk that has arrived
	written     uint64    // the newest chunk that is in the stage
	arriving    int64     // the last value of Transport.Arriving
	done, total uint64    // bytes
	waiting     []message // chunks to be written
	writing     bool
	writeBegan  uint64 // tick
	// interrupted is true while the link to the sender is down. The membership core decides how
	// long to wait for it.
	interrupted bool
}

// NewReceiver returns an idle Receiver.
func NewReceiver(cfg ReceiverConfig) *Receiver { return &Receiver{cfg: cfg} }

// Progress returns the bytes received and the estimated total, or false if no transfer runs.
func (r *Receiver) Progress() (done, total int64, ok bool) {
	if r.current == nil {
		return 0, 0, false
	}
	return int64(r.current.done), int64(r.current.total), true
}

// Active reports whether a snapshot is being received, or waits to be installed.
func (r *Receiver) Active() bool { return r.current != nil || r.staged != nil }

// Discarding reports whether a transfer that was given up still writes to its stage.
func (r *Receiver) Discarding() bool { return r.abandoned != nil }

// Staged returns the complete snapshot and its last index. The snapshot is nil if there is none.
func (r *Receiver) Staged() (snapshot *wal.Stage, last uint64) { return r.staged, r.stagedLast }

// Start asks a member for a snapshot.
func (r *Receiver) Start(from string) {
	r.stop()
	if r.abandoned != nil {
		r.cfg.Replica.StageFailed("the previous snapshot is still being discarded")
		return
	}
	stage, err := r.cfg.Dir.NewStage()
	if err != nil {
		r.reportFailure(err)
		return
	}
	now := r.cfg.Ticks.Now()
	r.current = &incoming{from: from, id: r.cfg.Random(), stage: stage, started: now, heard: now}
	r.cfg.Logger.Info("requesting snapshot", "from", from)
	r.send(from, message{Type: typeRequest, ID: r.current.id})
}

// Resume asks for the rest of the snapshot whose link broke.
func (r *Receiver) Resume(from string) {
	in := r.current
	if in == nil || in.from != from {
		r.stop()
		r.cfg.Replica.StageFailed("the partial snapshot no longer exists")
		return
	}
	in.interrupted, in.heard = false, r.cfg.Ticks.Now()
	r.cfg.Logger.Info("requesting the rest of the snapshot", "from", from, "bytes", in.done, "total", in.total)
	r.send(from, message{Type: typeRequest, ID: in.id, Number: in.received})
	r.acknowledge(in) // the last acknowledgement may have been lost
}

func (r *Receiver) send(to string, m message) { r.cfg.Peers.Send(to, frame.Snapshot, m.encode()) }

func (r *Receiver) acknowledge(in *incoming) {
	r.send(in.from, message{Type: typeAck, ID: in.id, Number: in.written})
}

func (r *Receiver) receive(from string, m message) {
	in := r.current
	if in == nil || in.id != m.ID || in.from != from {
		if m.Type == typeChunk {
			r.send(from, message{Type: typeCancel, ID: m.ID})
		}
		return
	}
	if m.Type == typeRefusal {
		r.fail(fmt.Errorf("%s refused: %s", from, m.Data))
		return
	}
	before := in.percent() / 10
	if !in.take(m) {
		return
	}
	in.heard = r.cfg.Ticks.Now()
	r.cfg.Replica.StageProgress(in.done, in.total, m.Type == typeEnd)
	if in.percent()/10 != before {
		r.cfg.Progress(in.percent())
		if in.percent() < 100 { // the end has its own line
			r.cfg.Logger.Info("receiving snapshot", "from", from, "bytes", in.done, "total", in.total, "percent", in.percent())
		}
	}
	r.writeChunks(in)
}

func (in *incoming) percent() uint64 {
	if in.total == 0 {
		return 0
	}
	return min(100, in.done*100/in.total)
}

// take queues a chunk if it is the next one. Chunks arrive in order over one connection, and a
// repeated chunk has the same content. A gap means that the connection was replaced before the
// sender knew it. The receiver is then about to ask for the rest.
func (in *incoming) take(m message) bool {
	if m.Number != in.received+1 {
		return false
	}
	in.received = m.Number
	in.done, in.total = m.Sent, m.Total
	in.waiting = append(in.waiting, m)
	return true
}

// write puts chunks into the stage. It returns a manifest once the snapshot is complete.
func (in *incoming) write(chunks []message) (manifest *wal.Manifest, err error) {
	for _, chunk := range chunks {
		if chunk.Number == 1 {
			if err := in.stage.Expect(int64(chunk.Total)); err != nil {
				return nil, err
			}
		}
		if err := in.stage.Write(chunk.Data); err != nil {
			return nil, fmt.Errorf("write the snapshot: %w", err)
		}
		if chunk.Type == typeEnd {
			whole, err := in.stage.Finish()
			if err != nil {
				return nil, fmt.Errorf("finish the snapshot: %w", err)
			}
			return &whole, nil
		}
	}
	return nil, nil
}

// writeChunks writes the waiting chunks in the background, in order.
func (r *Receiver) writeChunks(in *incoming) {
	if in.writing || len(in.waiting) == 0 {
		return
	}
	chunks := in.waiting
	in.waiting, in.writing, in.writeBegan = nil, true, r.cfg.Ticks.Now()
	var manifest *wal.Manifest
	var failure error
	r.cfg.Background(func() {
		manifest, failure = in.write(chunks)
	}, func() {
		in.writing, in.heard = false, r.cfg.Ticks.Now()
		switch {
		case in == r.abandoned:
			r.abandoned = nil
			in.stage.Discard() // if this fails, the next stage replaces the file
		case failure != nil:
			r.fail(failure)
		default:
			in.written = chunks[len(chunks)-1].Number
			r.acknowledge(in)
			if manifest != nil {
				r.complete(in, manifest)
				return
			}
			r.writeChunks(in)
		}
	})
}

// complete reports a snapshot that is whole and durable to the membership core.
func (r *Receiver) complete(in *incoming, manifest *wal.Manifest) {
	r.cfg.Logger.Info("snapshot received", "from", in.from, "bytes", in.done, "last", manifest.Last, "took", tick.Duration(r.cfg.Ticks.Since(in.started)))
	r.current = nil
	r.staged, r.stagedLast = in.stage, manifest.Last
	r.cfg.Replica.Staged(mesh.Copy{
		From: in.from, Lineage: manifest.Lineage, Epoch: manifest.Epoch, Foundings: manifest.Foundings,
		LastIndex: manifest.Last, LastTerm: manifest.Marks[len(manifest.Marks)-1].Term,
		OwnLogIsPrefix: CommonPrefix(r.cfg.Store, in.stage) == r.cfg.Store.Last(),
	})
}

// CommonPrefix returns the index up to which a store and a snapshot have the same entries.
func CommonPrefix(store *wal.Store, snapshot *wal.Stage) uint64 {
	same, most := uint64(0), min(store.Last(), snapshot.Last()) // sort.Search takes an int, which may have 32 bits
	for same < most {
		index := most - (most-same)/2
		own, _ := store.Mark(index)
		if theirs, _ := snapshot.Mark(index); own.Term == theirs.Term && own.Lineage == theirs.Lineage {
			same = index
		} else {
			most = index - 1
		}
	}
	return same
}

// Tick gives up a transfer whose sender is silent, but keeps one that is merely slow. A large chunk
// on a slow link can take longer than timeoutTicks, and so can a write to a slow disk. The receiver
// then repeats its acknowledgement every second, so that the sender waits too.
func (r *Receiver) Tick() {
	in, ticks := r.current, r.cfg.Ticks
	if in == nil || in.interrupted {
		return
	}
	before := in.arriving
	if in.arriving = r.cfg.Peers.Arriving(in.from, frame.Snapshot); in.arriving != 0 && in.arriving != before {
		in.heard = ticks.Now()
	}
	if (ticks.Since(in.heard) < timeoutTicks/2 || in.writing && ticks.Since(in.writeBegan) < writeTimeoutTicks) && ticks.Every(tick.PerSecond) {
		r.acknowledge(in)
	}
	if !in.writing && ticks.Since(in.heard) > timeoutTicks {
		r.fail(fmt.Errorf("no response from %s for %s", in.from, tick.Duration(timeoutTicks)))
	}
}

// Unlinked keeps the received chunks when the link to the sender breaks.
func (r *Receiver) Unlinked(name string) {
	if r.current != nil && r.current.from == name {
		r.current.interrupted = true
	}
}

func (r *Receiver) fail(cause error) {
	r.cfg.Logger.Warn("snapshot transfer failed", "from", r.current.from, "bytes", r.current.done, "error", cause)
	r.stop()
	r.reportFailure(cause)
}

func (r *Receiver) reportFailure(cause error) {
	if errors.Is(cause, wal.ErrDiskFull) {
		r.cfg.Replica.StageLacksRoom(cause.Error())
		return
	}
	r.cfg.Replica.StageFailed(cause.Error())
}

// stop ends the current transfer and removes its file.
func (r *Receiver) stop() {
	in := r.current
	if in == nil {
		return
	}
	r.current = nil
	if in.writing {
		r.abandoned = in
		return
	}
	in.stage.Discard() // if this fails, the next stage replaces the file
}

// Drop removes the snapshot, whether it is complete or not.
func (r *Receiver) Drop(reason string) {
	if r.current == nil && r.staged == nil {
		return
	}
	r.cfg.Logger.Info("snapshot discarded", "reason", reason)
	r.stop()
	if r.staged != nil {
		r.staged.Discard()
		r.staged = nil
	}
}

// Close removes incomplete snapshots and keeps a complete one. No background work may be running.
func (r *Receiver) Close() {
	for _, in := range []*incoming{r.current, r.abandoned} {
		if in != nil {
			in.stage.Discard()
		}
	}
	r.current, r.abandoned = nil, nil
}
