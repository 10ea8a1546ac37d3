package wal

import (
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"time"

	"holdfast/protocol"
	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/layout"
)

// Quarantined describes a store that was set aside. Nothing removes it but a
// person.
type Quarantined struct {
	Path    string           // the store's index; its segment file is beside it
	Bytes   int64            // that its files take on the disk; zero: they are gone, and only the note is left
	Store   protocol.StoreID // zero: it could not be read
	Lineage protocol.Lineage // UnknownLineage: it could not be read
	Reason  string
	Time    time.Time
	// Exposed: the store is not encrypted, although the directory has a key.
	Exposed bool
}

// ExposedWarning describes an exposed store, and names the remedy.
func (q *Quarantined) ExposedWarning() string {
	return fmt.Sprintf("the quarantined store %s is NOT encrypted; remove it with `holdfast discard %s`, or move its files to a safe place", q.Path, q.Name())
}

// Name is what the file is called, without its suffix; a person names it so.
func (q *Quarantined) Name() string {
	return strings.TrimSuffix(filepath.Base(q.Path), directory.IndexSuffix)
}

// Quarantine sets the current store, which must be closed, aside and returns
// where it is now. The next Open creates a blank store that knows which lineage
// it replaces.
func (d *Dir) Quarantine(reason string) (path string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.unused(); err != nil {
		return "", err
	}
	if !d.pointer.Current {
		return "", fmt.Errorf("quarantine the store of %s: there is none", d.path)
	}
	p := d.pointer
	p.Aside = d.currentNote(reason)
	p.Replaced = d.pointer.Lost()
	p.Current, p.Identity = false, protocol.Identity{}
	if err := d.setPointer(p); err != nil {
		return "", fmt.Errorf("quarantine the store of %s: %w", d.path, err)
	}
	if path, err = d.moveAside(p.Aside); err != nil {
		return "", fmt.Errorf("quarantine the store of %s: %w", d.path, err)
	}
	return path, nil
}

// maxReasonBytes keeps notes well within maxTextFileBytes, however they are quoted.
const maxReasonBytes = 2000

// currentNote describes the current store.
func (d *Dir) currentNote(reason string) directory.Note {
	reason = reason[:min(len(reason), maxReasonBytes)]
	return directory.Note{Serial: d.pointer.Serial, Identity: d.pointer.Identity, Reason: reason, Time: d.opt.Now()}
}

// noteFor describes a store file that is not the current one: as the pointer
// does, or else as far as the file itself can be read.
func (d *Dir) noteFor(serial uint64, reason string) directory.Note {
	if d.pointer.Aside.Serial == serial {
		return d.pointer.Aside
	}
	n := directory.Note{Serial: serial, Reason: reason, Time: d.opt.Now()}
	n.Identity.Lineage = UnknownLineage
	if peeked := d.peek(d.storePath(serial)); peeked.HasHead {
		n.Identity = peeked.Head.Identity
		if n.Identity.Lineage.Blank() {
			n.Identity.Lineage = peeked.Checkpoint.Replaced
		}
	}
	return n
}

// moveAside puts a store file that the pointer does not name (any more) into the
// quarantine: the note first, then the files. Both steps can be repeated.
func (d *Dir) moveAside(n directory.Note) (string, error) {
	folder := filepath.Join(d.path, directory.QuarantineName)
	if err := d.opt.disk.MakeDir(folder, 0o700); err != nil {
		return "", err
	}
	from := d.storePath(n.Serial)
	to := filepath.Join(folder, filepath.Base(from))
	for {
		taken, err := directory.Taken(from, to)
		if err != nil {
			return "", err
		}
		if !taken {
			break
		}
		// Another store has the number, as after a backup was put back. This one gets
		// the highest, which it has already if a crash interrupted its move.
		n.Serial = max(n.Serial+1, d.nextSerial()-1)
		to = filepath.Join(folder, directory.IndexName(n.Serial))
	}
	// The note is written before any file moves, and only that one has the true reason.
	if directory.Bytes(to) == 0 {
		if err := d.opt.disk.Replace(strings.TrimSuffix(to, directory.IndexSuffix)+directory.NoteSuffix, directory.EncodeNote(&n)); err != nil {
			return "", err
		}
	}
	return to, directory.Move(d.opt.disk, from, to)
}

// Quarantined lists what was set aside, oldest first.
func (d *Dir) Quarantined() ([]Quarantined, error) {
	folder := filepath.Join(d.path, directory.QuarantineName)
	names, err := namesIn(folder) // ascending by name, which is by serial number
	if err != nil {
		return nil, fmt.Errorf("list the quarantine: %w", err)
	}
	var all []Quarantined
	for _, name := range names {
		base, isNote := strings.CutSuffix(name, directory.NoteSuffix)
		if !isNote {
			continue
		}
		q := Quarantined{Path: filepath.Join(folder, base+directory.IndexSuffix), Lineage: UnknownLineage}
		q.Bytes = directory.Bytes(q.Path)
		q.Exposed = q.Bytes > 0 && d.opt.Keys.Current != nil && keyOf(q.Path) == layout.KeyID{}
		content, err := directory.ReadText(filepath.Join(folder, name))
		var n directory.Note
		if err == nil {
			n, err = directory.DecodeNote(content)
		}
		if err != nil {
			q.Reason = "its metadata file cannot be read: " + err.Error()
		} else {
			q.Store, q.Lineage, q.Reason, q.Time = n.Identity.Store, n.Identity.Lineage, n.Reason, n.Time
		}
		all = append(all, q)
	}
	return all, nil
}

// Remove deletes a store that was set aside, for good, and nobody else waits meanwhile.
// Only a person may ask for it. After a crash the note may be left, with Bytes zero.
func (d *Dir) Remove(q *Quarantined) error {
	d.mu.Lock()
	closed := d.lock == nil
	d.mu.Unlock()
	folder := filepath.Join(d.path, directory.QuarantineName)
	if closed {
		return fmt.Errorf("remove %s: store directory %s: %w", q.Path, d.path, ErrClosed)
	}
	if filepath.Dir(q.Path) != folder {
		return fmt.Errorf("remove %s: it is not in %s", q.Path, folder)
	}
	for _, path := range []string{directory.SegmentPath(q.Path), q.Path, strings.TrimSuffix(q.Path, directory.IndexSuffix) + directory.NoteSuffix} {
		if err := d.opt.disk.Remove(path); err != nil {
			return fmt.Errorf("remove %s: %w", path, err)
		}
	}
	return d.opt.disk.SyncDir(folder)
}

// UnknownLineage stands for a lineage that could not be read any more, in
// Meta.Replaced: the store that was replaced may have held anything, so the one
// that comes after must not count as that of a first boot.
var UnknownLineage = protocol.Lineage{ID: math.MaxUint64}
