package replica

import "holdfast/mesh"

// ArchiveRead is mesh.Core.ArchiveRead.
func (r *Replica) ArchiveRead(log mesh.ArchiveLog) {
	r.syncLocal()
	r.mesh.ArchiveRead(log)
}

// ArchiveFailed is mesh.Core.ArchiveFailed.
func (r *Replica) ArchiveFailed(reason string) {
	r.syncLocal()
	r.mesh.ArchiveFailed(reason)
}

// StopPosition returns the mesh.Archive.Stop of a member that stops now, and has applied the log up to that
// index. It is zero if an earlier session may have acknowledged a later entry (rule P13).
//
// A session on this store applied no more than the store had when it was opened again. An earlier store
// was lost before the entry that made this one a voter.
func (r *Replica) StopPosition(applied uint64) mesh.Position {
	configuration, _, _ := r.history.at(applied)
	covers := applied >= r.opened && configuration.Contains(r.Self())
	if r.raft == nil || (!covers && !r.off.stopCovers) {
		return mesh.Position{}
	}
	return mesh.Position{Lineage: r.local.Lineage, Index: applied}
}
