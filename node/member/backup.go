package member

import (
	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/transfer"
)

// Backup is a request for a snapshot that holds everything acknowledged before BeginBackup.
type Backup = transfer.Backup

// BeginBackup begins a backup. The member makes no checkpoint, and so frees no space, until
// EndBackup or until it calls the backup's Failed.
func (m *Member) BeginBackup(b *Backup) {
	if !m.session.Running() {
		b.Failed(errBetweenStores)
		return
	}
	m.session.backups.Begin(b)
}

// EndBackup ends a backup in any state.
func (m *Member) EndBackup(b *Backup) { m.session.backups.End(b) }

// barriered passes the end of a read barrier to the component that requested it.
func (s *session) barriered(context uint64, ok bool) {
	if context >= transfer.BackupContexts {
		s.backups.Barriered(context, ok)
	} else {
		s.frontends.Barriered(context, ok)
	}
}

// hurryErasures tells the leader, whichever member that is, that a backup waits for its compaction.
func (s *session) hurryErasures() {
	s.compactor.HurryErasures()
	s.peers.Broadcast(frame.Erase, nil)
}
