package archive

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"holdfast/internal/host/atomicfile"
	"holdfast/internal/host/mounts"
	"holdfast/mesh"
	"holdfast/node/internal/recovery/archive/objects"
	"holdfast/wal"
)

// stopFile holds the position of an orderly stop. It is beside the chains, because it is true of the member even if
// the archive lacks the last entries, and because it is the only file that changes.
const stopFile = "stopped"

const maxStopBytes = 100

// Local is a member's own archive, as a member.LocalArchive.
type Local struct {
	Dir    string
	Keys   wal.Keys
	Logger *slog.Logger
	// Cluster is the name of the member's cluster, and Secrets has the Fingerprint of its secret and of the previous one.
	Cluster string
	Secrets []string
	// Mark is a file on another disk, which says that Dir has had an archive. It may be empty.
	Mark string
	// StoreLasts says that the store outlasts a reboot. It may then serve while Dir is away, and be lost afterwards. So
	// no record of an orderly stop can be trusted.
	StoreLasts bool

	marked  sync.Once
	faulty  atomic.Bool
	mounted atomic.Pointer[fs.FileInfo] // Dir, when Mounted last found its disk
	foreign string                      // the last history that was reported
}

// Fingerprint identifies a secret in an archive. It is empty for no secret.
func Fingerprint(secret []byte) string {
	if len(secret) == 0 {
		return ""
	}
	hash := sha256.Sum256(append([]byte("holdfast archive\n"), secret...))
	return hex.EncodeToString(hash[:8])
}

// Expect writes the mark, once. A node that may not write there relies on the system's list of mounts.
func (l *Local) Expect() {
	l.marked.Do(func() {
		text := l.Dir + "\n" + mounts.Of(l.Dir) + "\n"
		if old, _ := os.ReadFile(l.Mark); l.Mark == "" || string(old) == text {
			return
		}
		if err := atomicfile.Write(l.Mark, []byte(text), 0o644); err != nil {
			l.Logger.Debug("cannot note that this node has an archive", "error", err)
		}
	})
}

// expected reads the mark. It returns the mount point on which the archive was.
func (l *Local) expected() (mountPoint string, isExpected bool) {
	text, _ := os.ReadFile(l.Mark) // there may be none
	return strings.CutPrefix(strings.TrimSuffix(string(text), "\n"), l.Dir+"\n")
}

// Mounted returns an error while the directory's disk is missing. It reads the system's lists of mounts only if the path
// leads to another directory than at the last success.
func (l *Local) Mounted() error {
	dir, _ := os.Stat(l.Dir) // it may not exist yet
	if known := l.mounted.Load(); known != nil && os.SameFile(*known, dir) {
		return nil
	}
	if err := mounts.Check(l.Dir); err != nil {
		return err
	}
	if mountPoint, ok := l.expected(); ok && !mounts.IsMounted(mountPoint) {
		return fmt.Errorf("%s is not mounted; mount it, or delete %s if that disk is gone for good", mountPoint, l.Mark)
	}
	l.mounted.Store(&dir)
	return nil
}

// hasSecret reports whether a chain's cluster has had one of this member's secrets.
func (l *Local) hasSecret(r *Reader, c *chain) bool {
	return slices.ContainsFunc(l.Secrets, func(secret string) bool {
		_, listed := r.sizes[c.history+"/"+secretPrefix+secret]
		return listed
	})
}

// hasOtherSecret reports whether a chain's cluster is known to have had only other secrets.
func (l *Local) hasOtherSecret(r *Reader, c *chain) bool {
	for name := range r.sizes {
		if strings.HasPrefix(name, c.history+"/"+secretPrefix) {
			return !l.hasSecret(r, c)
		}
	}
	return false
}

// read returns only the chains of this cluster. A cluster may have got another name or another secret while its stores
// were lost, but one that has neither is another cluster.
func (l *Local) read(ctx context.Context) (r *Reader, foreign *chain, err error) {
	r, err = Read(ctx, objects.Dir{Path: l.Dir, Mounted: l.Mounted}, StoreIdentities(l.Keys), io.Discard)
	if err != nil {
		return nil, nil, err
	}
	r.chains = slices.DeleteFunc(r.chains, func(c *chain) bool {
		isOurs := c.cluster() == l.Cluster || l.hasSecret(r, c)
		if !isOurs {
			foreign = c
		}
		return !isOurs
	})
	if len(r.chains) == 0 {
		return nil, foreign, ErrEmpty
	}
	return r, foreign, nil
}

// Describe reads only the names of the objects.
func (l *Local) Describe() mesh.Archive {
	r, foreign, err := l.read(context.Background())
	if foreign != nil && foreign.history != l.foreign {
		l.foreign = foreign.history
		l.Logger.Warn("the directory has an archive of another cluster; leaving it alone", "cluster", foreign.cluster(), "directory", filepath.Join(l.Dir, foreign.history))
	}
	_, isExpected := l.expected()
	switch isEmpty := errors.Is(err, ErrEmpty); {
	case isEmpty && foreign != nil:
		return mesh.Archive{Doubt: fmt.Sprintf("%s has only an archive of the cluster %q; if that is this cluster, start once with its old name or secret; otherwise move %s away",
			l.Dir, foreign.cluster(), filepath.Join(l.Dir, foreign.history))}
	case isEmpty && isExpected:
		return mesh.Archive{Doubt: fmt.Sprintf("%s has had an archive, and is empty now; bring its disk back, or delete %s to go on without it", l.Dir, l.Mark)}
	case isEmpty:
		return mesh.Archive{Stop: l.stop()}
	case err != nil:
		return mesh.Archive{Doubt: fmt.Sprintf("%s cannot be read: %v", l.Dir, err)}
	}
	last := r.newestFirst()[0]
	found := mesh.Archive{Stop: l.stop(), Epoch: 1, OtherSecret: last.cluster() != l.Cluster || l.hasOtherSecret(r, last)}
	for _, c := range r.chains {
		found.Epoch = max(found.Epoch, c.lineage.Epoch)
	}
	if summary, ok := r.Summary(); ok {
		found.End, found.Date = mesh.Position{Lineage: summary.Lineage, Index: summary.Index}, dateOf(summary.Date)
	}
	return found
}

// Stager implements member.LocalArchive.
func (l *Local) Stager(dir *wal.Dir) (read func() (*wal.Stage, mesh.ArchiveLog, error), cancel func()) {
	ctx, cancel := context.WithCancel(context.Background())
	return func() (*wal.Stage, mesh.ArchiveLog, error) { return l.stage(ctx, dir) }, cancel
}

func (l *Local) stage(ctx context.Context, dir *wal.Dir) (*wal.Stage, mesh.ArchiveLog, error) {
	r, _, err := l.read(ctx)
	if err != nil { // its disk may have gone since Describe, so even an empty directory is worth waiting for
		return nil, mesh.ArchiveLog{}, err
	}
	stage, staged, summary, err := r.Stage(ctx, dir)
	for _, fault := range r.knownFaults() {
		l.Logger.Warn("cannot use an object of this node's archive", "error", fault)
		l.faulty.Store(true)
	}
	if stage == nil {
		return nil, mesh.ArchiveLog{}, err
	}
	return stage, mesh.ArchiveLog{
		LastIndex: staged.Last, LastTerm: staged.Marks[len(staged.Marks)-1].Term, Date: dateOf(summary.Date),
		Epoch: staged.Epoch, Foundings: staged.Foundings,
	}, nil
}

// TakeFault implements Options.TakeFault.
func (l *Local) TakeFault() bool { return l.faulty.Swap(false) }

// stopCopySuffix follows Local.Mark in the name of a second record of the last stop. It exposes a record that could not be
// removed, or that has come back with an older copy of the archive.
const stopCopySuffix = "-stop"

// SetStop implements member.LocalArchive. To remove a record, it is enough that one of the two can be written.
func (l *Local) SetStop(stop mesh.Position) error {
	if l.StoreLasts {
		stop = mesh.Position{}
	}
	err := l.writeStop(stop)
	removes := stop == mesh.Position{}
	if l.Mark == "" || (err != nil && !removes) {
		return err
	}
	// If an outdated copy stays, a founding only reports a possible loss.
	if atomicfile.Write(l.Mark+stopCopySuffix, []byte(formatStop(stop)), 0o644) == nil {
		return nil
	}
	return err
}

func (l *Local) writeStop(stop mesh.Position) error {
	if err := l.Mounted(); err != nil {
		return err
	}
	path := filepath.Join(l.Dir, stopFile)
	if stop != (mesh.Position{}) {
		return atomicfile.Write(path, []byte(formatStop(stop)), 0o600)
	}
	err := os.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return atomicfile.SyncDir(l.Dir)
}

func formatStop(stop mesh.Position) string {
	text := fmt.Sprintf("%d %016x %d", stop.Lineage.Epoch, uint64(stop.Lineage.ID), stop.Index)
	return fmt.Sprintf("%s %08x\n", text, crc32.ChecksumIEEE([]byte(text)))
}

// parseStop returns zero for a corrupt record.
func parseStop(record []byte) (stop mesh.Position) {
	_, err := fmt.Sscanf(string(record), "%d %x %d", &stop.Lineage.Epoch, (*uint64)(&stop.Lineage.ID), &stop.Index)
	if err != nil || formatStop(stop) != string(record) {
		return mesh.Position{}
	}
	return stop
}

// readStop returns zero unless the objects include an intact record of a stop.
func (l listing) readStop(ctx context.Context) mesh.Position {
	size, isListed := l.sizes[stopFile]
	if !isListed {
		return mesh.Position{}
	}
	body, err := l.store.Get(ctx, stopFile)
	if err != nil { // the member may have started since
		return mesh.Position{}
	}
	defer body.Close()
	record, _ := io.ReadAll(io.LimitReader(body, min(size, maxStopBytes))) // the record has a checksum
	return parseStop(record)
}

// stop returns zero for a missing, corrupt or outdated record, so that a founding reports a possible loss.
func (l *Local) stop() mesh.Position {
	record, _ := os.ReadFile(filepath.Join(l.Dir, stopFile)) // there may be none
	second, err := os.ReadFile(l.Mark + stopCopySuffix)
	isOutdated := l.Mark != "" && err == nil && string(second) != string(record)
	if isOutdated || l.StoreLasts {
		return mesh.Position{}
	}
	return parseStop(record)
}
