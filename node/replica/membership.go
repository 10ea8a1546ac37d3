package replica

import (
	"fmt"
	"slices"

	"holdfast/mesh"
	"holdfast/protocol"
	"holdfast/replication"
)

// caughtUpEntries is by how many entries a follower may trail and still count as
// caught up: it then reaches the end of the log within a round trip or two
// (thesis, section 4.2.1, asks for a round shorter than an election timeout).
const caughtUpEntries = 512

// syncLocal tells the membership core what has changed in the store and in the
// replication core. Writes that are queued count: nothing is decided on a log
// that is about to change.
func (r *Replica) syncLocal() {
	if r.stopped {
		return
	}
	r.refreshLocal()
	if sameLocal(&r.local, &r.told) { // the core has acted on it already
		return
	}
	followers := append(r.told.Followers[:0], r.local.Followers...) // refreshRaft changes them in place
	r.told = r.local
	r.told.Followers = followers
	r.mesh.SetLocal(r.local)
}

// sameLocal compares all fields but the log, which is always the same one.
func sameLocal(a, b *mesh.Local) bool {
	return a.Status.Equal(&b.Status) && slices.Equal(a.Granted, b.Granted) && slices.Equal(a.Foundings, b.Foundings) &&
		slices.Equal(a.Leaving, b.Leaving) && a.Leader == b.Leader && a.Ready == b.Ready && a.InContact == b.InContact &&
		a.Standing == b.Standing && a.LeaderName == b.LeaderName && a.ChangePending == b.ChangePending &&
		a.InForce.Equal(b.InForce) && slices.Equal(a.Followers, b.Followers) && a.Hindrance == b.Hindrance
}

func (r *Replica) refreshLocal() {
	l, state := &r.local, &r.options.State
	before := l.Status
	l.Member, l.Store, l.Boot = r.options.Member, state.Identity.Store, state.Boot
	l.Lineage, l.Replaced = state.Identity.Lineage, state.Replaced
	l.Promise, l.Granted = r.promise, r.granted
	l.Configuration, l.Epoch, l.Foundings = r.history.newest()
	l.Term = r.hard.Term
	if r.raft != nil {
		r.refreshRaft(l)
	}
	if !l.Status.Equal(&before) {
		r.counter++
	}
	l.Counter = r.counter
}

func (r *Replica) refreshRaft(l *mesh.Local) {
	status := r.raft.Status()
	l.Log = r.options.Log
	l.Term, l.LastIndex, l.LastTerm = status.Term, status.LastMark.Index, status.LastMark.Term
	l.Leader, l.Ready, l.InContact = status.Role == replication.Leader, status.Ready, status.InContact
	l.Standing = status.Role == replication.Candidate
	l.LeaderName = status.Leader.Name
	l.ChangePending, l.InForce = !status.ConfigurationCommitted, status.InForce
	l.Followers = l.Followers[:0]
	if !l.Leader {
		return
	}
	for _, p := range r.raft.Progress() {
		if p.Voter == r.Self() {
			continue
		}
		l.Followers = append(l.Followers, mesh.Follower{
			Voter:    p.Voter,
			CaughtUp: p.Replicating && p.Match+caughtUpEntries >= status.Last,
			Lagging:  p.NeedsCopy,
		})
	}
}

// takeMesh carries out what the membership core wants, in the order that its
// package comment asks for, and reports whether that was anything.
func (r *Replica) takeMesh() bool {
	e := &r.meshEffects
	r.mesh.Take(e)
	if e.Empty() {
		return false
	}
	r.told = mesh.Local{} // a core that acts may change its own copy, as for a step-down
	if r.raft != nil {
		if e.StepDown {
			r.raft.StepDown()
		}
		if e.SkipTerms {
			r.raft.SkipTerms(r.clockMillis())
		}
		if e.Freeze {
			r.raft.Freeze()
			r.withhold()
		}
	}
	if e.DropStage {
		r.out.DropStage, r.out.Stage = true, nil
	}
	for i := range e.Messages {
		r.afterWrites(membershipFrame(&e.Messages[i]))
	}
	if e.WriteID != 0 {
		r.promise = *e.Promise
		r.granted = append(r.granted, *e.Promise)
		r.queue(&protocol.Write{Promise: e.Promise}).meshID = e.WriteID
	}
	for i := range e.AfterWrite {
		r.afterWrites(membershipFrame(&e.AfterWrite[i]))
	}
	r.out.Events = append(r.out.Events, e.Events...)
	if e.Stage != nil {
		r.out.Stage = e.Stage
	}
	r.out.ReadArchive = r.out.ReadArchive || e.ReadArchive
	r.propose(e)
	r.leave(e)
	if e.Regressed != "" {
		r.out.Failed = fmt.Errorf("%w: %s", replication.ErrRegressed, e.Regressed)
		r.stopped = true
	}
	if e.Reopen {
		r.out.Reopen = r.out.Failed == nil // a new session would forget why the store has failed
		r.stopped = true
	}
	return true
}

func (r *Replica) clockMillis() uint64 {
	if r.options.Clock == nil {
		return 0
	}
	return uint64(max(r.options.Clock(), 0) / 1e6)
}

// propose carries out what a leader does for the other members. A proposal that
// fails is asked for again by the membership core.
func (r *Replica) propose(e *mesh.Effects) {
	if r.raft == nil {
		return
	}
	if e.Relearn {
		r.relearn(e.Learners)
	}
	newest := r.raft.Status().Configuration
	if e.Members != nil {
		newest.Members = e.Members
	}
	switch {
	case e.Remove == nil && e.Add == nil && e.Members != nil:
		r.proposed("remove member", "", r.raft.ProposeConfiguration(newest))
	case e.Remove != nil && newest.Contains(*e.Remove):
		r.proposed("remove voter", e.Remove.String(), r.raft.ProposeConfiguration(newest.Without(e.Remove.Name)))
	case e.Add != nil:
		if _, taken := newest.Store(e.Add.Name); !taken || r.off.removeThenAdd {
			r.proposed("add voter", e.Add.String(), r.raft.ProposeConfiguration(newest.With(*e.Add)))
		}
	}
	if e.Bump != 0 {
		r.proposed("raise epoch", "", r.raft.ProposeBump(e.Bump))
	}
}

// proposed logs a proposal that was not taken.
func (r *Replica) proposed(what, which string, err error) {
	if err != nil {
		r.out.Events = append(r.out.Events, mesh.Event{Level: mesh.Warning, Text: "proposal rejected",
			Fields: []mesh.Field{{Key: "proposal", Value: what}, {Key: "voter", Value: which}, {Key: "error", Value: err.Error()}}})
	}
}

// relearn makes the replication core replicate to exactly these non-voters.
func (r *Replica) relearn(learners []protocol.Voter) {
	wanted := make(map[protocol.Voter]bool, len(learners))
	for _, v := range learners {
		wanted[v] = true
		r.raft.AddLearner(v) // again after each election: a leader starts with none
	}
	for _, p := range r.raft.Progress() {
		if p.Learner && !wanted[p.Voter] {
			r.raft.RemoveLearner(p.Voter)
		}
	}
}

// unconfirmed returns the value of Founding.Unconfirmed for a founding on this store.
func (r *Replica) unconfirmed(f protocol.Founding) uint64 {
	if f.Loss == (protocol.Loss{}) {
		return 0
	}
	status, _ := r.Raft() // zero for a blank store
	last := f.Index - 1
	return last - min(last, max(status.Commit, r.hard.Commit))
}

// leave carries out what ends this replica's life over its store.
func (r *Replica) leave(e *mesh.Effects) {
	switch {
	case e.Install != nil && e.Install.Founding.FromArchive:
		r.out.Restore = e.Install
		r.stopped = true
	case e.Install != nil:
		e.Install.Founding.Unconfirmed = r.unconfirmed(e.Install.Founding)
		r.queue(e.Install.Write(r.hard)).founding = true
		r.stopped = true
	case e.Activate != nil:
		r.out.Activate = e.Activate
		r.stopped = true
	}
}
