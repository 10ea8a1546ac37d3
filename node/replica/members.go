package replica

import (
	"slices"

	"holdfast/mesh"
	"holdfast/protocol"
	"holdfast/replication"
)

// Relist takes the names that this node's file has after a reload (rule P11).
func (r *Replica) Relist(names []string) {
	listed := slices.Sorted(slices.Values(names))
	if r.stopped || slices.Equal(listed, r.local.Listed) {
		return
	}
	r.local.Listed = listed
	r.counter++
	r.syncLocal()
	r.settle()
}

// MarkLeaving takes the members that this node's file marks as leaving after a reload (rule P10).
func (r *Replica) MarkLeaving(names []string) {
	r.local.Leaving = slices.Sorted(slices.Values(names))
	r.syncLocal()
	r.settle()
}

// Visitors is mesh.Core.Visitors. The owner admits these to the mesh, and looks again after Take.
func (r *Replica) Visitors() []string { return r.mesh.Visitors() }

// Follows is mesh.Core.Follows.
func (r *Replica) Follows(lineage protocol.Lineage) bool { return r.mesh.Follows(lineage) }

// Removed is mesh.Core.Removed.
func (r *Replica) Removed() bool { return r.mesh.Removed() }

// SetOutage is mesh.Core.SetOutage.
func (r *Replica) SetOutage(name string, outage mesh.Outage) { r.mesh.SetOutage(name, outage) }

// Listening is mesh.Core.Listening.
func (r *Replica) Listening() bool { return r.mesh.Listening() }

// Offline is mesh.Core.Offline.
func (r *Replica) Offline() { r.mesh.Offline() }

// keepHalted makes the replication core of a halted store stop leading and following (rule P9). It
// reports whether that changed anything.
func (r *Replica) keepHalted() bool {
	if r.raft == nil || !r.mesh.Halted() {
		return false
	}
	status := r.raft.Status()
	r.raft.SetVoteFloor(r.mesh.VoteFloor())
	if status.Role != replication.Follower {
		r.raft.StepDown()
	} else if status.Leader.Name != "" {
		r.raft.PeerDown(status.Leader)
	}
	after := r.raft.Status()
	return after.Role != status.Role || after.Leader != status.Leader
}

// Members is mesh.Core.Members.
func (r *Replica) Members() []string { return r.mesh.Members() }

// Contacts is mesh.Core.Contacts. The owner connects with exactly these, and looks again after Take.
func (r *Replica) Contacts() []string { return r.mesh.Contacts() }

// Heirs is mesh.Core.Heirs. The owner hands the leadership to one of them.
func (r *Replica) Heirs() []string { return r.mesh.Heirs() }

// countMembers tells the replication core how many members there are, and reports whether that
// was news.
func (r *Replica) countMembers() bool {
	return r.raft != nil && r.raft.SetMembers(r.mesh.MemberCount())
}
