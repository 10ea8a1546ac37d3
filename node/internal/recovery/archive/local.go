package archive

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"holdfast/internal/host/atomicfile"
	"holdfast/mesh"
	"holdfast/node/internal/recovery/archive/objects"
	"holdfast/wal"
)

// stopFile holds the position of an orderly stop. It is beside the chains, because it is true of the member even if
// the archive lacks the last entries, and because it is the only file that changes.
const stopFile = "stopped"

// Local is a member's own archive, as a member.LocalArchive.
type Local struct {
	Dir    string
	Keys   wal.Keys
	Logger *slog.Logger
}

func (l Local) read(ctx context.Context) (*Reader, error) {
	return Read(ctx, objects.Dir{Path: l.Dir}, StoreIdentities(l.Keys), io.Discard)
}

// Describe reads only the names of the objects.
func (l Local) Describe() mesh.Archive {
	found := mesh.Archive{Stop: l.stop()}
	r, err := l.read(context.Background())
	if errors.Is(err, ErrEmpty) {
		return found
	}
	found.Epoch = 1
	if err != nil {
		l.Logger.Error("cannot read this node's archive; going on without it", "error", err)
		return found
	}
	for _, c := range r.chains {
		found.Epoch = max(found.Epoch, c.lineage.Epoch)
	}
	if summary, ok := r.Summary(); ok {
		found.End, found.Date = mesh.Position{Lineage: summary.Lineage, Index: summary.Index}, dateOf(summary.Date)
	}
	return found
}

// Stager implements member.LocalArchive.
func (l Local) Stager(dir *wal.Dir) (read func() (*wal.Stage, mesh.ArchiveLog, error), cancel func()) {
	ctx, cancel := context.WithCancel(context.Background())
	return func() (*wal.Stage, mesh.ArchiveLog, error) { return l.stage(ctx, dir) }, cancel
}

func (l Local) stage(ctx context.Context, dir *wal.Dir) (*wal.Stage, mesh.ArchiveLog, error) {
	r, err := l.read(ctx)
	if errors.Is(err, ErrEmpty) {
		return nil, mesh.ArchiveLog{}, nil
	}
	if err != nil {
		return nil, mesh.ArchiveLog{}, err
	}
	stage, staged, summary, err := r.Stage(ctx, dir)
	for _, fault := range r.knownFaults() {
		l.Logger.Warn("cannot use an object of this node's archive", "error", fault)
	}
	if stage == nil {
		return nil, mesh.ArchiveLog{}, err
	}
	return stage, mesh.ArchiveLog{
		LastIndex: staged.Last, LastTerm: staged.Marks[len(staged.Marks)-1].Term, Date: dateOf(summary.Date),
		Epoch: staged.Epoch, Foundings: staged.Foundings,
	}, nil
}

// SetStop implements member.LocalArchive.
func (l Local) SetStop(stop mesh.Position) error {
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

// stop returns zero for a missing or corrupt file, so that a founding reports a possible loss.
func (l Local) stop() (stop mesh.Position) {
	content, err := os.ReadFile(filepath.Join(l.Dir, stopFile))
	if err != nil {
		return stop
	}
	_, err = fmt.Sscanf(string(content), "%d %x %d", &stop.Lineage.Epoch, (*uint64)(&stop.Lineage.ID), &stop.Index)
	if err != nil || formatStop(stop) != string(content) {
		return mesh.Position{}
	}
	return stop
}
