package replica

import "slices"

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
