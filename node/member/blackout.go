package member

import (
	"fmt"

	"holdfast/mesh"
	"holdfast/node/member/internal/tick"
	"holdfast/wal"
)

// LocalArchive is the member's own archive, from which a cluster returns that has lost all its stores (rule P13).
type LocalArchive interface {
	// Describe is called when a session begins on a blank store, and again while its result has a doubt.
	Describe() mesh.Archive
	// Stager returns a function that reads as much of the archive as is intact into a new stage of the directory. It
	// runs beside the loop, until cancel is called. The stage is nil if nothing is intact. An error is one that is not
	// the archive's fault, such as a full disk.
	Stager(dir *wal.Dir) (read func() (*wal.Stage, mesh.ArchiveLog, error), cancel func())
	// SetStop durably replaces mesh.Archive.Stop.
	SetStop(stop mesh.Position) error
}

// archiveReading is a session's use of the LocalArchive.
type archiveReading struct {
	cancel  func()        // nil unless a reading has begun
	stage   *wal.Stage    // the reading owns it until it is done
	install *mesh.Install // for endRestore
	failed  bool          // the last reading has ended with an error
}

// describeArchive returns the archive for the membership core. Before a store with data is used, it removes the
// record of an orderly stop, because the member may now acknowledge more.
func (m *Member) describeArchive(blank bool) mesh.Archive {
	archive := m.options.LocalArchive
	switch {
	case archive == nil:
	case blank:
		found := m.verifyStop(archive.Describe())
		m.doubt = found.Doubt
		return found
	case !m.stopCleared:
		err := archive.SetStop(mesh.Position{})
		m.stopCleared = err == nil
		if err != nil {
			m.options.Logger.Error("cannot remove the record of the last stop from the archive; a loss after a power failure may go unreported", "error", err)
		}
	}
	return mesh.Archive{}
}

func (s *session) record() mesh.Record {
	if s.options.Record == nil {
		return mesh.Record{}
	}
	return s.options.Record()
}

// doubtTicks is the pause between two looks at an archive that is in doubt.
const doubtTicks = 2 * tick.PerSecond

// watchDoubt begins a new session when the archive for which a blank member waits has changed. After a failed reading,
// the archive may have gone or stopped responding, and the other members must then no longer wait for it.
func (m *Member) watchDoubt() {
	s := m.session
	waits := (m.doubt != "" || s.reading.failed) && s.identity.Lineage.Blank() && !s.receiver.Active()
	if waits && m.ticks%doubtTicks == 0 && m.options.LocalArchive.Describe().Doubt != m.doubt {
		m.Reopen()
	}
}

// verifyStop drops the record of an orderly stop if the member cannot write it again. The member may then have failed to
// remove it before, and may have acknowledged more since.
func (m *Member) verifyStop(archive mesh.Archive) mesh.Archive {
	local := m.options.LocalArchive
	if archive.Stop == (mesh.Position{}) || local.SetStop(archive.Stop) == nil {
		return archive
	}
	archive.Stop, archive.Epoch = mesh.Position{}, max(archive.Epoch, archive.Stop.Lineage.Epoch)
	_ = local.SetStop(mesh.Position{}) // the first session with data tries again, and logs a failure
	return archive
}

// recordStop notes how far the member had come, if it has stopped in order. A blank store leaves the record of
// an earlier stop as it is.
func (m *Member) recordStop() {
	stop := m.session.stop
	if m.options.LocalArchive == nil || stop == (mesh.Position{}) {
		return
	}
	err := m.options.LocalArchive.SetStop(stop)
	if err != nil {
		m.options.Logger.Error("cannot record the stop in the archive", "error", err)
	}
}

// readArchive carries out mesh.Effects.ReadArchive.
func (s *session) readArchive() {
	s.receiver.Drop("the archive is restored")
	if s.receiver.Discarding() {
		s.replica.ArchiveFailed("a snapshot is still being discarded")
		return
	}
	read, cancel := s.options.LocalArchive.Stager(s.options.Dir)
	s.reading.cancel = cancel
	var log mesh.ArchiveLog
	var err error
	s.Background(func() {
		s.reading.stage, log, err = read()
	}, func() {
		cancel()
		s.reading.failed = err != nil
		if err != nil {
			s.replica.ArchiveFailed(err.Error())
			return
		}
		s.replica.ArchiveRead(log)
	})
}

func (r *archiveReading) interrupt() {
	if r.cancel != nil {
		r.cancel()
	}
}

// close removes the staged log, unless it is about to become the store. No background work may be running.
func (r *archiveReading) close() {
	if r.stage != nil && r.install == nil {
		r.stage.Discard() // if this fails, the next stage replaces the file
	}
}

// foundOnArchive makes the log that the old session has staged, with its founding, the current store.
func (m *Member) foundOnArchive(old *session) error {
	install := old.reading.install
	err := m.options.Dir.Found(old.reading.stage, install.Founding, install.Term)
	if err != nil {
		return fmt.Errorf("restore the archive: %w", err)
	}
	return nil
}
