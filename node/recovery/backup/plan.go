package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"holdfast/node/machine"
	"holdfast/protocol"
	"holdfast/wal"
)

const (
	// defaultPartBytes is the size before compression at which a file of entries ends.
	defaultPartBytes = 4 << 20
	// entryOverhead is about what an entry takes in a chunk beside its data.
	entryOverhead = 52
	// smallParts adjacent files that would all fit into one are written again as one.
	smallParts = 32
	// A part has the fingerprints of its last sampledEntries entries.
	sampledEntries = 16
	sampleBytes    = 4 + 8
)

var errStop = errors.New("stop")

// plan decides on the node which files of the directory's newest backup serve the next backup too.
// It reads the sizes and the first bytes of some entries, and no more.
type plan struct {
	store                      *wal.Store // drops no entry meanwhile
	last                       uint64     // index of the backup
	partBytes                  int64
	history                    history
	erasures, finishedErasures uint64 // as in Snapshot
	// candidates are the parts that are known to hold entries of this log.
	candidates []part
}

// checkCluster refuses the directory of another cluster. Base may be nil.
func checkCluster(s *Snapshot, base *manifest) error {
	switch {
	case base == nil:
	case base.Header.Cluster != s.Header.Cluster:
		return fmt.Errorf("the directory has backups of another cluster, %q, and this is %q; use another directory", base.Header.Cluster, s.Header.Cluster)
	case base.History.Origin != termOf(s.Store, 1) && !base.AcceptWiped:
		return fmt.Errorf("the directory has backups of another cluster that was also named %q, and shares no history with this one; use another directory, restore from this one, or add --accept-wiped to start a new chain", base.Header.Cluster)
	}
	return nil
}

func termOf(store *wal.Store, index uint64) entryTerm {
	mark, _ := store.Mark(index)
	return entryTerm{mark.Lineage.Epoch, uint64(mark.Lineage.ID), mark.Term}
}

// newPlan compares the log with the backup base, which may be nil.
//
// Two logs with the same lineage and term at an index are equal up to there. The exception is a cluster
// that was started from an older copy of its store directories, which uses terms again. So the newest
// entry that is reused must also have the same fingerprint.
func newPlan(s *Snapshot, base *manifest, partBytes int64) *plan {
	p := &plan{store: s.Store, last: s.Header.Index, partBytes: partBytes, erasures: s.Erasures, finishedErasures: s.FinishedErasures}
	p.history = history{Origin: termOf(p.store, 1), End: termOf(p.store, p.last)}
	if base == nil {
		return p
	}
	p.history.Diverged = !p.contains(base.Header.Index, base.History.End)
	for i, old := range slices.Backward(base.Parts) {
		same, known := p.compare(&old)
		if p.history.Diverged = p.history.Diverged || known && !same; same {
			p.candidates = p.withoutSmallRuns(base.Parts[:i+1])
			break
		}
	}
	if p.history.Diverged { // the two histories have given the same numbers to different erasures
		for i := range p.candidates {
			p.candidates[i].Erasures = 0
		}
	}
	if base.Header.Level != s.Header.stored().Level { // the store keeps its entries in other forms now
		p.candidates = nil
	}
	return p
}

// planAfter is newPlan for an operator's backup. It reports a loss that base proves, and ends the chain at a restore.
func (s *Snapshot) planAfter(base *manifest, partBytes int64) *plan {
	p := newPlan(s, base, partBytes)
	if base == nil {
		return p
	}
	if p.history.Diverged && p.history.Origin == base.History.Origin && s.Lacks != nil {
		s.Lacks(base.Header, base.History.End.lineage())
	}
	// A restore of base itself continues its log. But that may be a drill, whose backups must not displace the last real one.
	isLaterRestore := func(f protocol.Founding) bool { return f.Voter.IsBackup() && f.Index > base.Header.Index }
	p.history.Diverged = p.history.Diverged || slices.ContainsFunc(s.Foundings, isLaterRestore)
	return p
}

func (p *plan) contains(index uint64, term entryTerm) bool {
	return index <= p.last && termOf(p.store, index) == term
}

// compare reports whether a part is of this log. That is unknown if all its sampled entries are gone.
func (p *plan) compare(old *part) (same, known bool) {
	_, last, _ := old.Entries.span()
	if !p.contains(last, old.End) {
		return false, true
	}
	for sample := range slices.Chunk(old.Samples, sampleBytes) {
		if hash := p.fingerprint(last - uint64(binary.LittleEndian.Uint32(sample))); hash != nil {
			return bytes.Equal(hash, sample[4:]), true
		}
	}
	return false, false
}

// fingerprint returns nil for an entry that is gone, too short or unreadable. If the store is corrupt,
// the export reports that.
func (p *plan) fingerprint(index uint64) []byte {
	var start []byte
	err := p.store.View(func(r *wal.Reader) (err error) {
		start, err = machine.BatchFingerprint(func(size uint32) ([]byte, error) { return r.Read(nil, index, 0, size) })
		return err
	})
	if err != nil {
		return nil
	}
	hash := sha256.Sum256(start)
	return hash[:sampleBytes-4]
}

// withoutSmallRuns keeps frequent backups of a quiet cluster from adding files without end.
func (p *plan) withoutSmallRuns(parts []part) (kept []part) {
	run := 0
	for _, old := range parts {
		kept = append(kept, old)
		if run++; old.Bytes >= p.partBytes/smallParts {
			run = 0
		}
		if run == smallParts {
			kept, run = kept[:len(kept)-run], 0
		}
	}
	return kept
}

// reuse returns a candidate as a part of the new backup. It returns nil if the file has holes, lacks an
// entry that the store has, is more than half dead, or may have an erased message.
func (p *plan) reuse(old part) (*part, error) {
	first, last, _ := old.Entries.span()
	var present setBuilder
	inFile := setCursor{rest: old.Entries}
	lacks := p.store.Indices(first, last+1, func(index uint64) error {
		if present.add(index); !inFile.has(index) {
			return errStop
		}
		return nil
	}) != nil
	switch {
	case lacks, len(old.Holes) > 0:
		return nil, nil
	case bytes.Equal(present.finish(), old.Entries): // the file has no more than the store
		old.Used, old.Erasures = nil, p.finishedErasures
		return &old, nil
	case old.Erasures < p.erasures:
		// Compaction leaves copies of a message in dead entries. So any dead entry may have one that was erased later.
		return nil, nil
	case bytes.Equal(present.finish(), old.used()):
		return &old, nil
	}
	left, err := p.cut(first, last, old.Bytes/2)
	if err != nil || left == nil || left.Bytes < old.Bytes/2 {
		return nil, err
	}
	old.Used = present.finish()
	return &old, nil
}

// cut describes the next new part within a range, which ends once it has so many bytes. It returns nil
// if the store has no entry in the range.
func (p *plan) cut(first, last uint64, bytes int64) (*part, error) {
	next := part{Erasures: p.finishedErasures}
	var entries setBuilder
	var indexes []uint64
	err := p.store.Indices(first, last+1, func(index uint64) error {
		size, err := p.store.EntryBytes(index)
		entries.add(index)
		indexes = append(indexes[max(0, len(indexes)+1-sampledEntries):], index)
		if next.Bytes += int64(size) + entryOverhead; err == nil && next.Bytes >= bytes {
			return errStop
		}
		return err
	})
	if err != nil && err != errStop || len(indexes) == 0 {
		return nil, err
	}
	last = indexes[len(indexes)-1]
	next.Entries, next.End = entries.finish(), termOf(p.store, last)
	for _, index := range slices.Backward(indexes) {
		if hash := p.fingerprint(index); hash != nil && last-index < 1<<32 {
			next.Samples = append(binary.LittleEndian.AppendUint32(next.Samples, uint32(last-index)), hash...)
		}
	}
	return &next, nil
}
