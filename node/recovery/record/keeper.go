package record

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"sync"

	"holdfast/internal/forecast"
	"holdfast/internal/host/mounts"
	"holdfast/mesh"
	"holdfast/protocol"
)

// Options describe a member as it is configured now.
type Options struct {
	File          string // "": the record ends with the process
	Configuration string // the file beside which release 0.7 kept its marks; may be ""
	// Former is the record from before record_dir was set, or "". It stands in for a missing File. It is also kept up to
	// date, because that key may be removed again.
	Former  string
	Cluster string
	// Store and Archive are absolute paths. Archive is "" for none.
	Store, Archive string
	Disks          Disks        // nil: those of this machine
	Logger         *slog.Logger // nil: slog.Default()
	// IsStoreFromFlag says that --store has named the store.
	IsStoreFromFlag bool
	// Forgets says that a boot may take the file back to an earlier content.
	Forgets bool
}

// Keeper owns the record of a running member. It is safe for concurrent use.
type Keeper struct {
	options Options

	mu            sync.Mutex // never held while a disk is used
	store         Place      // as of the start or of Relocate, because the store keeps its files open
	record        Record
	mayBeEmpty    bool
	hasServed     bool
	wasUnused     bool  // Begin has cleared Record.Unused, and the member has not served since
	hasNewConsent bool  // Record.Accepted is meant for the next process
	failure       error // of the last Save

	saving sync.Mutex
	saved  []byte
}

// Open reads the record. One that cannot be read counts as missing.
func Open(options Options) *Keeper {
	options.Logger = cmp.Or(options.Logger, slog.Default())
	if options.Disks == nil {
		options.Disks = mounts.Machine{}
	}
	r, err := read(options.File)
	if errors.Is(err, fs.ErrNotExist) && options.Former != "" {
		r, err = read(options.Former)
		r.Unused = false // that place may forget its writes
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		options.Logger.Warn("cannot read this member's record; going on without it", "error", err)
	}
	if err != nil && options.Configuration != "" {
		r = readMarks(options.Configuration)
	}
	r.Version = version
	return &Keeper{options: options, store: locate(options.Disks, options.Store), record: r, saved: encode(&r)}
}

func (k *Keeper) locked(use func(r *Record)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	use(&k.record)
}

// Save writes the record if it has changed, and waits for the disk. Only Begin also writes it.
func (k *Keeper) Save() (err error) {
	k.saving.Lock()
	defer k.saving.Unlock()
	var text []byte
	k.locked(func(r *Record) { text = encode(r) })
	if k.options.File == "" || bytes.Equal(text, k.saved) {
		return nil
	}
	err = write(k.options.File, text)
	if k.options.Former != "" {
		_ = write(k.options.Former, text) // a read-only root is one reason for record_dir
	}
	if err != nil && k.Failure() == nil {
		k.options.Logger.Warn("cannot write this member's record", "file", k.options.File, "error", err)
	}
	k.locked(func(*Record) { k.failure = err })
	if err != nil {
		k.saved = nil // the file may have either content
		return err
	}
	k.saved = text
	if k.options.Configuration != "" {
		removeMarks(k.options.Configuration)
	}
	return nil
}

// Failure returns the error of the last Save.
func (k *Keeper) Failure() (err error) {
	k.locked(func(*Record) { err = k.failure })
	return err
}

// AllowEmpty takes an operator's consent to an empty founding. It ends when the member serves, or with the process.
func (k *Keeper) AllowEmpty() { k.locked(func(*Record) { k.mayBeEmpty = true }) }

// Serve takes the log that the member has begun to serve. Call it once for each store that the process serves from.
func (k *Keeper) Serve(log Log) {
	k.locked(func(r *Record) {
		switch isOtherHistory := lineageOf(log.Foundings[0]) != r.History; {
		case k.wasUnused:
			r.forgetUnused(log)
		case isOtherHistory && k.options.IsStoreFromFlag && r.Store.hasOtherPath(k.store):
			k.options.Logger.Warn("--store names another directory than at the last start; the data there is not used",
				"previous", r.Store.Path)
			r.Reached, r.Loss = mesh.Position{}, Loss{}
		}
		// A consent that cannot be used up may be an old one, so it hides no loss.
		isAccepted := r.accepts(k.paths()) && k.lasts()
		if !k.hasNewConsent {
			r.Accepted = Paths{}
		}
		before := r.Loss
		r.serve(k.options.Cluster, log, k.store, k.mayBeEmpty || isAccepted)
		if r.Loss != before && r.Loss != (Loss{}) {
			k.options.Logger.Warn("the cluster lacks data that this member has served", "lineage", r.Loss.Missing.Lineage,
				"index", r.Loss.Missing.Index, "places", r.Loss.Places)
		}
		k.mayBeEmpty, k.wasUnused, k.hasServed = false, false, true
		if k.options.Archive == "" { // otherwise the old archive counts until the new one has a base
			r.Archive = Place{}
		}
	})
}

// Reach notes how far the member has come in the log that it gave to Serve.
func (k *Keeper) Reach(index uint64) {
	k.locked(func(r *Record) { r.Reached.Index = max(r.Reached.Index, index) })
}

// Relocate notes that the running member has written its store again into the directory that is at its path now. The
// files in the former directory are an older copy from then on. It returns both places.
func (k *Keeper) Relocate(opening Opening) (from, to Place) {
	to = locate(k.options.Disks, k.options.Store)
	k.locked(func(r *Record) {
		from = k.store
		k.store, r.Store, r.Opening = to, to, opening
	})
	return from, to
}

// NoteArchive notes that the archive has data, and reports whether it had another place before. It looks at the archive's disk.
func (k *Keeper) NoteArchive() (hasMoved bool) {
	place := locate(k.options.Disks, k.options.Archive)
	k.locked(func(r *Record) {
		hasMoved = r.Archive.Path != "" && !r.Archive.IsSame(place.Location)
		r.Archive = place
	})
	return hasMoved
}

// NoteMissing takes an entry that a backup has, and the log with these foundings lacks. The record cannot know of it
// if it has gone back in time together with the store. place names the backup.
func (k *Keeper) NoteMissing(missing mesh.Position, place string, all []protocol.Founding) {
	lineage := Log{Foundings: all}.lineage()
	k.locked(func(r *Record) {
		isReported := foundings(all).has(r.Loss.In)
		if !isReported && !slices.Contains(r.Left, missing.Lineage) && !foundings(all).explain(missing.Lineage) {
			r.Loss = Loss{Missing: missing, In: lineage, Places: place}
		}
	})
}

// Left returns the lineages that an operator has left. A state that ends in one of them must not return by itself.
func (k *Keeper) Left() (left []protocol.Lineage) {
	k.locked(func(r *Record) { left = slices.Clone(r.Left) })
	return left
}

// Prefers reports whether an operator has left one lineage, and has kept another one that the member has served.
func (k *Keeper) Prefers(kept, left protocol.Lineage) (prefers bool) {
	k.locked(func(r *Record) {
		prefers = slices.Contains(r.Left, left) && slices.Contains(r.Ancestry, kept) && !slices.Contains(r.Left, kept)
	})
	return prefers
}

// Lineages returns the part of the record that helps to choose a state for a founding (rule P13).
func (k *Keeper) Lineages() mesh.Record {
	known := mesh.Record{Left: k.Left()}
	k.locked(func(r *Record) { known.Lineage = r.Reached.Lineage })
	return known
}

// Loss returns the last loss that Serve has found, also in an earlier process.
func (k *Keeper) Loss() (loss Loss) {
	k.locked(func(r *Record) { loss = r.Loss })
	return loss
}

// ForgetLoss ends a loss that has been reported for long enough.
func (k *Keeper) ForgetLoss() { k.locked(func(r *Record) { r.Loss = Loss{} }) }

// NoteStop notes an orderly stop.
func (k *Keeper) NoteStop(stop mesh.Position) {
	k.locked(func(r *Record) { r.Stop, r.Resumed = stop, false })
}

// Resume notes that the member goes on after its last stop. archived is the stop that the archive has, if that is known.
func (k *Keeper) Resume(archived mesh.Position) {
	k.locked(func(r *Record) {
		if r.isFromMark || r.precedes(archived) {
			r.Stop = archived
		}
		r.Resumed = true
	})
}

// Refutes reports whether the member has gone on after the stop that its archive has. The archive may have been away or
// read-only then, or it is an older copy.
func (k *Keeper) Refutes(stop mesh.Position) (refutes bool) {
	k.locked(func(r *Record) {
		isLast := stop == r.Stop && !r.Resumed
		refutes = !isLast && !r.precedes(stop)
	})
	return refutes
}

// Logins returns Record.Logins.
func (k *Keeper) Logins() (logins forecast.Logins) {
	k.locked(func(r *Record) { logins = r.Logins })
	return logins
}

// SetLogins sets it.
func (k *Keeper) SetLogins(logins forecast.Logins) { k.locked(func(r *Record) { r.Logins = logins }) }
