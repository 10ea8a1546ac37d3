package wal

import (
	"errors"
	"fmt"
	"path/filepath"

	"holdfast/protocol"
	"holdfast/wal/internal/directory"
)

// Activation is who a staged copy becomes. A voter that lagged too far behind
// keeps its store ID with its hard state and promise; a node that joins has a
// fresh store ID and neither.
type Activation struct {
	Identity  protocol.Identity // the lineage must be that of the copy
	HardState protocol.HardState
	Promise   protocol.Attempt
	Granted   []protocol.Attempt // every attempt that this very store promised
	Boot      uint64             // of this process; Open raises it
	Counter   uint64             // the last one that was told for this store ID; the store goes on above it
	Reason    string             // for the note of the store that is set aside
	// Contained: the copy has everything of the store before that anybody could want, so that
	// store is removed instead of quarantined.
	Contained bool
}

// containedReason stands in the pointer for a store that is to be removed, so that a crash
// does not turn the removal into a quarantine.
const containedReason = "its successor contains its log"

// NewStage begins a copy of another node's store beside the current one, which
// is not touched. An unfinished older copy is discarded.
func (d *Dir) NewStage() (*Stage, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lock == nil {
		return nil, fmt.Errorf("store directory %s: %w", d.path, ErrClosed)
	}
	if d.stage != nil {
		if err := d.stage.Discard(); err != nil {
			return nil, err
		}
		d.stage = nil
	}
	path := filepath.Join(d.path, directory.StageName)
	opt := d.opt // the stage is written without d.mu, beside SetMaxBytes
	b, err := newBuilder(path, &opt)
	if err != nil {
		return nil, fmt.Errorf("receive a snapshot in %s: %w", path, err)
	}
	d.stage = &Stage{path: path, builder: b}
	return d.stage, nil
}

// Activate makes a finished copy the store, which is opened next. The store before must
// be closed; it is quarantined, unless it is blank or contained in the copy: then
// it is removed. The switch is one
// rename of the pointer file: a crash leaves either the old store or the copy. An error
// says which: if Open then returns the store with the identity of the activation,
// it had happened.
func (d *Dir) Activate(stage *Stage, a Activation) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.unused(); err != nil {
		return err
	}
	before := d.pointer
	if err := d.switchTo(stage, &a); err != nil {
		return fmt.Errorf("install the snapshot in %s: %w", d.path, err)
	}
	if before.Blank() || before.Current && a.Contained {
		// The pointer is never behind the store, so a blank one has nothing in it. What
		// cannot be removed now is dealt with when the directory is opened next.
		if err := directory.Remove(d.opt.disk, d.storePath(before.Serial)); err != nil {
			return fmt.Errorf("remove the store that the snapshot in %s replaced: %w", d.path, err)
		}
	}
	return nil
}

// contained reports whether a store file is one that an activation was about to remove.
func (d *Dir) contained(serial uint64) bool {
	n := &d.pointer.Aside
	if serial != n.Serial || n.Reason != containedReason {
		return false
	}
	found := d.peek(d.storePath(serial))
	return found.HasHead && found.Head.Identity == n.Identity
}

func (d *Dir) switchTo(stage *Stage, a *Activation) error {
	switch {
	case stage != d.stage || !stage.whole || stage.builder == nil:
		return errors.New("it is incomplete")
	case a.Identity.Store == 0 || a.Identity.Lineage != stage.intake.Manifest.Lineage:
		return fmt.Errorf("store %v of lineage %v cannot hold a snapshot of %v",
			a.Identity.Store, a.Identity.Lineage, stage.intake.Manifest.Lineage)
	}
	if err := d.opt.disk.Step("settle", stage.path, func() error { return stage.settle(d.owner, a) }); err != nil {
		return err
	}
	d.stage = nil
	p := d.pointer
	p.Serial = d.nextSerial()
	if err := directory.Install(d.opt.disk, stage.path, d.storePath(p.Serial)); err != nil {
		return err
	}
	switch {
	case d.pointer.Current && a.Contained:
		p.Aside = d.currentNote(containedReason)
	case d.pointer.Current:
		p.Aside = d.currentNote(a.Reason)
	}
	holds := d.pointer.Current && !d.pointer.Blank() && !a.Contained
	p.Current, p.Identity, p.Replaced, p.Legacy, p.Level = true, a.Identity, protocol.Lineage{}, false, stage.intake.Level
	p.Key = d.opt.Keys.Current.seal().ID()
	if err := d.setPointer(p); err != nil {
		return err
	}
	if !holds {
		return nil
	}
	_, err := d.moveAside(p.Aside)
	return err
}
