package wal

import (
	"errors"
	"fmt"
	"slices"

	"holdfast/protocol"
	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/snapshot"
)

// Stage is a copy of another node's store while it is being received, in files
// beside the current store, which stays as it is. It becomes the store by
// Dir.Activate.
type Stage struct {
	path     string
	builder  *builder // nil: discarded, or it has become a store
	intake   snapshot.Intake
	later    *protocol.Checkpoint // Continuation.Checkpoint
	compress bool                 // Continuation.Compress
	whole    bool                 // Finish succeeded
	err      error                // the first failure; the copy is void
}

// Manifest says what a staged copy holds.
type Manifest struct {
	Lineage protocol.Lineage
	Last    uint64 // index of the last entry
	Marks   []protocol.Mark
	// What the log says up to Last.
	Epoch     uint64
	Foundings []protocol.Founding
}

// Expect says ErrDiskFull, before anything is written, where there is no room for a copy
// of so many bytes.
func (g *Stage) Expect(bytes int64) error {
	return g.attempt(func() error {
		room := fsys.Available(g.builder.db.File.File)
		if limit := g.builder.opt.MaxBytes; limit > 0 {
			room = min(room, limit)
		}
		if room < bytes {
			return fmt.Errorf("%w: the snapshot needs about %d bytes, and %d are free; free up space, or remove quarantined stores with `holdfast discard` (`holdfast status` lists them)",
				ErrDiskFull, bytes, room)
		}
		return nil
	})
}

// Write takes the next chunk of an Export. After an error, ErrDiskFull included,
// the copy is void: discard it.
func (g *Stage) Write(chunk []byte) error {
	return g.attempt(func() error {
		if err := g.builder.opt.disk.Ask("commit", g.path); err != nil {
			return err
		}
		return g.intake.Chunk(chunk, g.sink())
	})
}

// Finish makes the copy durable, if all of it has come.
func (g *Stage) Finish() (Manifest, error) {
	err := g.attempt(func() error {
		if !g.intake.Done() {
			return errors.New("the end is missing")
		}
		return g.builder.sync()
	})
	if err != nil {
		return Manifest{}, err
	}
	g.whole = true
	end := &g.intake.Manifest.End
	return Manifest{
		Lineage:   g.intake.Manifest.Lineage,
		Last:      end.Last,
		Marks:     slices.Clone(g.intake.Marks),
		Epoch:     end.Epoch,
		Foundings: slices.Clone(end.Foundings),
	}, nil
}

// attempt does one step unless one before has failed.
func (g *Stage) attempt(step func() error) error {
	if g.err != nil {
		return g.err
	}
	if g.builder == nil || g.whole {
		return fmt.Errorf("receive a snapshot in %s: %w", g.path, ErrClosed)
	}
	if err := step(); err != nil {
		g.err = fmt.Errorf("receive a snapshot in %s: %w", g.path, fsys.AsDiskFull(err))
	}
	return g.err
}

// Last is the index of the copy's last entry, and zero until the marks have come,
// with the first chunks.
func (g *Stage) Last() uint64 {
	if !g.intake.Described() {
		return 0
	}
	return g.intake.Manifest.End.Last
}

// Mark returns the run of the copy's log that holds index, once Last is known.
func (g *Stage) Mark(index uint64) (protocol.Mark, bool) {
	if index == 0 || index > g.Last() {
		return protocol.Mark{}, index == 0
	}
	return layout.FindMark(g.intake.Marks, index)
}

// Holes returns the holes that have come with the snapshot, in ascending order. It returns none after
// Discard or Dir.Activate.
func (g *Stage) Holes() []Hole {
	if g.builder == nil {
		return nil
	}
	return slices.Clone(g.builder.holes)
}

// Discard removes the copy. It may be called at any time before Activate and
// more than once.
func (g *Stage) Discard() error {
	if g.builder == nil {
		return nil
	}
	b := g.builder
	g.builder = nil
	if err := errors.Join(b.close(), directory.Remove(fsys.Ops{}, g.path)); err != nil {
		return fmt.Errorf("discard the snapshot: %w", err)
	}
	return nil
}

// settle writes who the copy becomes, durably, and closes its files.
func (g *Stage) settle(owner Owner, a *Activation) error {
	m := &g.intake.Manifest
	h := layout.Head{Identity: a.Identity, Boot: a.Boot, Counter: a.Counter + 1, HardState: a.HardState, Promise: a.Promise, Last: m.End.Last}
	c := m.Checkpoint
	c.Owner, c.Granted = layout.Owner(owner), a.Granted
	// All of a copy was committed, and what its checkpoint contains was released.
	h.HardState.Commit = max(h.HardState.Commit, h.Last)
	h.HardState.Release = max(h.HardState.Release, c.Index)
	b := g.builder
	if err := b.finish(h, &c); err != nil {
		return err
	}
	g.builder = nil
	return b.close()
}
