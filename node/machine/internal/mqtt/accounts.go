package mqtt

import (
	"maps"
	"slices"

	"holdfast/internal/losscause"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/msgstore"
)

// Streams are the streams of the machine.
type Streams interface {
	// Messages returns the messages of a stream, or nil if it is gone.
	Messages(command.Incarnation) *msgstore.Store
	// Remove removes a message that no queue needs any more, and calls Accounts.Removed.
	Remove(Place)
}

// Place names a message of a stream.
type Place struct {
	Stream command.Incarnation
	Seq    uint64
}

// Accounts has the registries of a machine, and what they share.
type Accounts struct {
	streams     Streams
	checkpoints *checkpoint.Writer
	memory      *int64 // the machine's estimate
	// LossesCleared returns the log index up to which the operator has cleared all losses. It may be nil.
	LossesCleared func() uint64
	// Level returns the cluster's level.
	Level func() int

	feeds  map[command.Incarnation]*Feed
	byName map[string]*Registry
	// held has the messages that queues refer to, by stream and sequence. A stream may have moved to another account.
	held      map[command.Incarnation]*heldOfStream
	heldCount uint64
	changed   []object // since the last checkpoint

	tracks        map[command.Incarnation]*tracksOfStream
	matchedTracks []*[]*track // reused
	foundEntries  []entryAt   // reused
	unsettled     []*list     // have entries that are gone
	unneeded      Place       // the last message that was removed because nothing referred to it

	cleared       uint64 // the messages of this entry that count against sweepMessages
	mayHaveSweeps bool
	searchBudget  int        // what this entry has left of searchSteps
	paused        []*Session // whose replays wait for that budget; the oldest first

	// steps counts the turns of the loops that grow with a fleet, so that tests can bound the work of an entry without a clock.
	// It differs between members, so nothing may depend on it.
	steps int

	// The command being applied.
	now    int64  // its time, which no other command has
	index  uint64 // of its entry
	events *[]Event
}

// NewAccounts returns the state of an empty log.
func NewAccounts(streams Streams, checkpoints *checkpoint.Writer, memory *int64) *Accounts {
	return &Accounts{
		streams: streams, checkpoints: checkpoints, memory: memory,
		byName: map[string]*Registry{}, held: map[command.Incarnation]*heldOfStream{}, tracks: map[command.Incarnation]*tracksOfStream{},
	}
}

// At sets the entry and the time of the following calls, and the list for their events.
func (all *Accounts) At(index uint64, now int64, events *[]Event) {
	all.index = index
	all.now = now
	all.events = events
}

// Continue begins an entry, with a bounded part of the work that earlier entries have left.
func (all *Accounts) Continue() {
	all.continueSweeps()
	all.continueReplays()
}

// HasWork reports whether Continue has something to do.
func (all *Accounts) HasWork() bool { return len(all.paused) > 0 || all.hasSweeps() }

// Of returns the Registry of an account, or nil if no device has ever connected to it.
func (all *Accounts) Of(account string) *Registry { return all.byName[account] }

// Len returns the number of registries.
func (all *Accounts) Len() int { return len(all.byName) }

// Sorted returns the registries in the order of their accounts.
func (all *Accounts) Sorted() (sorted []*Registry) {
	for _, name := range slices.Sorted(maps.Keys(all.byName)) {
		sorted = append(sorted, all.byName[name])
	}
	return sorted
}

// Open returns the Registry of an account, and creates it if necessary.
func (all *Accounts) Open(account string) *Registry {
	r := all.byName[account]
	if r == nil {
		r = all.newRegistry(account, uint64(all.now))
		all.touch(r)
	}
	return r
}

// Removed follows the removal of a message from any stream.
func (all *Accounts) Removed(account string, at Place, subject string, cause losscause.Cause) {
	if at == all.unneeded {
		return
	}
	r := all.byName[account]
	r.announceDisplaced(at, subject, cause)
	all.unlist(at, subject, lossOf(r, at.Stream, cause))
	if r != nil && at.Stream == r.RetainedStream {
		r.forgetRetained(subject, at.Seq)
	}
	if m := all.held[at.Stream].find(at.Seq); m != nil {
		all.lose(m, lossOf(r, at.Stream, cause))
	}
}

// Cleared follows the removal of all messages of a stream.
func (all *Accounts) Cleared(account string, stream command.Incarnation, cause losscause.Cause) {
	r := all.byName[account]
	if r != nil && stream == r.RetainedStream {
		r.clearRetained()
	}
	all.unlistAll(stream, lossOf(r, stream, cause))
	if of := all.held[stream]; of != nil {
		for _, seq := range slices.Sorted(maps.Keys(of.bySeq)) { // see findInWindow
			all.lose(of.bySeq[seq], lossOf(r, stream, cause))
		}
	}
}

// lossOf returns what a session counts for a message that leaves its stream, or 0 for the message's own expiry. An operator
// may purge the broker's streams to free space, but that is no decision about each message.
func lossOf(r *Registry, stream command.Incarnation, cause losscause.Cause) mqttlog.Cause {
	switch isOwn := r.Owns(stream); {
	case isOwn && cause == losscause.TTL:
		return 0
	case cause == losscause.Replaced, !isOwn && cause.Intended():
		return mqttlog.Withdrawn
	}
	return mqttlog.Removed
}

// Unbind follows the deletion of a stream, after Cleared.
func (all *Accounts) Unbind(account string, stream command.Incarnation) {
	all.EndFeed(stream)
	delete(all.held, stream)
	switch r := all.byName[account]; {
	case r == nil:
	case stream == r.QueueStream:
		r.QueueStream = 0
		r.bridgeStates = 0
		all.touch(r)
	case stream == r.RetainedStream:
		r.RetainedStream = 0
		r.bridgeStates = 0
		all.touch(r)
	}
}

// Move gives an account the Registry of another, whose streams have moved to it. The connections of both end. The
// sessions of the new account end too, so the caller checks with Registry.Uncovered first.
func (all *Accounts) Move(from, to string) {
	all.Settle()
	if old := all.byName[to]; old != nil {
		for _, s := range old.Sessions() {
			old.end(s)
		}
		old.clearRetained()
		all.forget(old)
	}
	r := all.byName[from]
	for _, s := range r.Sessions() {
		if s.Connected {
			r.detach(s, s.lastNumber)
		}
	}
	delete(all.byName, from)
	r.Account = to
	all.byName[to] = r
	all.touch(r)
}

// Founded follows a founding, which may have put the state back. A client may have released a packet ID since, and may
// use it for a new message.
func (all *Accounts) Founded() {
	for _, r := range all.byName {
		for _, s := range r.sessions {
			for _, id := range s.unreleased.All() {
				s.doubted.Add(id)
				all.touch(s)
			}
		}
	}
}

// Summary returns the sum of a hash over the counters of all registries.
func (all *Accounts) Summary(hash func(numbers ...uint64) uint64) (sum uint64) {
	for _, r := range all.byName {
		sum += hash(r.serial, uint64(len(r.sessions)), uint64(len(r.connected)), uint64(r.filters.Len()), uint64(r.retained.Len()), r.queued)
		if r.shares() {
			sum += hash(r.serial, r.spanned, r.nextOrder, r.lastID, r.inWindows, r.used().memory)
		}
	}
	return sum
}
