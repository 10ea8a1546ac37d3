package member

import (
	"fmt"
	"time"

	"holdfast/node/jetstream"
	"holdfast/replication"
)

// slowDisk is how long a write may take before it is worth a word, in ticks.
const slowDisk = uint64(2 * time.Second / TickInterval)

// disk tells how long a write has been waiting.
type disk struct {
	moved uint64 // tick at which a write was finished last, or none was queued
	wrote uint64 // tick at which a write was finished last
}

// writeWaits is for how many ticks the disk has not finished a write.
func (l *life) writeWaits() uint64 { return l.now - l.disk.moved }

// lookAtDisk leaves the lead when a majority stores what the disk here does not take:
// a leader answers only for what it stores itself, and serves only once it has that.
func (l *life) lookAtDisk() {
	if l.writeWaits() <= slowDisk {
		return
	}
	if status, _ := l.replica.Raft(); status.Role == replication.Leader && status.Durable < status.Release {
		l.relieve(l.stalled(), func(string) bool { return true })
	}
}

// hindrance says what beside the protocols keeps this node from serving, and
// what helps; "" when nothing does.
func (l *life) hindrance() string {
	if l.replica.Durable() {
		l.disk.moved = l.now
	}
	if l.writeWaits() > slowDisk {
		return l.stalled()
	}
	status, holding := l.replica.Raft()
	leads := status.Role == replication.Leader
	switch {
	case !holding || status.Leader.Name == "" || !status.Configuration.Contains(l.replica.Self()):
		return "" // the membership core says what is missing
	case leads && (!status.Ready || !status.Open):
		return ""
	case leads && l.appliedTerm != status.Term:
		return fmt.Sprintf("leads and applies its log before it serves: %d of %d", l.machine.Applied(), status.Commit)
	}
	unreached := l.unreached(status.Leader.Name)
	switch {
	case unreached == nil:
		return ""
	case leads:
		return fmt.Sprintf("leads, and its NATS server has not taken the subscriptions of the JetStream API in account %s yet", unreached.shownName())
	}
	return fmt.Sprintf("%s leads, and no route between the NATS servers brings the JetStream API of account %s here yet; see that the members reach each other's routes addresses, or let one lead that all reach: `nats stream cluster step-down STREAM --preferred NAME` at another node",
		status.Leader.Name, unreached.shownName())
}

// unreached is an account that the leader serves, and whose clients do not reach the
// JetStream API from here: the leader's subscriptions have to be known, over the routes.
// Nil: there is none.
func (l *life) unreached(leader string) *Account {
	var doubtful *Account // where the interest may be that of a client which subscribes to everything
	for i := range l.options.Accounts {
		a := &l.options.Accounts[i]
		subject := jetstream.Presence(a.System)
		switch {
		case !l.serves(leader, a):
		case !a.Bus.Interest(subject):
			return a
		case a.Bus.Others(subject):
			doubtful = a
		}
	}
	if doubtful != nil && leader != l.options.Name && len(doubtful.Bus.Unrouted(leader)) > 0 {
		return doubtful
	}
	return nil
}

// stalled says for how long the disk has not finished a write, and why.
func (l *life) stalled() string {
	status, _ := l.replica.Raft()
	follows := status.Leader.Name != "" && status.Role != replication.Leader
	return fmt.Sprintf("a write has waited %d s for the disk of %s, which %s",
		l.writeWaits()*uint64(TickInterval)/uint64(time.Second), l.store.Path(), l.room.hindrance(follows))
}

// hindrance is why a write waits, and what helps. What is kept in reserve is no room for
// what a follower has to store.
func (r *room) hindrance(follows bool) string {
	switch {
	case r.spare >= 0:
		return "has room and does not answer: look at the kernel's log for errors of the disk"
	case follows:
		return "is full: make room, raise store_limit_mb, if it is set, or give up what was set aside (`holdfast status` lists it). Deleting messages does not help on this node. If there is no room to be had and the others serve, stop this node, empty its store folder and start it: it gets a copy of what is left"
	}
	return "is full: nothing is acknowledged until there is room; make some, raise store_limit_mb, if it is set, or give up what was set aside (`holdfast status` lists it)"
}
