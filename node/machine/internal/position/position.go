// Package position tracks where one consumer is in its stream: the messages that it has yet to deliver,
// the deliveries that await an ack, and its ack floor.
//
// A Position reads the stream's messages and never changes them. The caller reports every message that
// the stream stores or removes, passes in the time of the entry, and decides when a message leaves the
// stream. It also notes each change for the next checkpoint.
package position

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/inflight"
	"holdfast/node/machine/internal/keyorder"
	"holdfast/node/machine/internal/msgstore"
)

// Position is the progress of one consumer.
type Position struct {
	// Unacked has the deliveries that await an ack, and the messages that were given up.
	Unacked inflight.Tracker

	messages *msgstore.Store
	config   *server.ConsumerConfig

	filters []string   // empty: every subject
	matches *idset.Set // IDs of the stream's subjects that the filters cover; nil without filters

	// cursor is the lowest sequence that the consumer has not inspected. Every message below it was
	// delivered or passed over, except those in skips and those that wait for their key.
	cursor uint64
	keys   *keyorder.Keys // nil without order per key; see keys.go
	// peekSeq caches a search: while the cursor is at peekCursor, no message below peekSeq matches
	// the filters. It is not part of the replicated state.
	peekCursor, peekSeq uint64
	// skips are the undelivered sequences below cursor, ascending: the last message of each subject
	// when the consumer was created. A removed message is marked with skipGone. The first element
	// is never marked.
	skips []uint64
	// count is the number of live messages that are still to be delivered, modulo 2^64. Unless
	// watches is set, it is relative to the stream's EverStored, so that a publish costs nothing
	// for each consumer.
	count   uint64
	watches bool

	nextSeq       uint64 // consumer sequence of the next delivery, from 1
	lastGiven     uint64 // highest stream sequence that was delivered, or the start sequence less 1
	floorConsumer uint64 // every delivery up to here is acknowledged; see floors
	floorStream   uint64
	lastDelivery  int64 // timestamp, 0 none
	lastAck       int64 // timestamp, 0 none
}

// New returns the position of a consumer of these messages. The caller must Configure it, and then
// Start or restore it.
func New(messages *msgstore.Store) Position { return Position{messages: messages, nextSeq: 1} }

// Configure sets the configuration, except for the filters. The caller must not change it afterwards.
func (p *Position) Configure(config *server.ConsumerConfig) {
	p.config = config
	p.Unacked.SetMaxDeliver(config.MaxDeliver)
}

// SetFilters sets the filters; none means every subject. The caller must then call Match or SetMatches.
func (p *Position) SetFilters(filters []string) {
	p.filters, p.matches = filters, nil
	p.peekCursor, p.peekSeq = 0, 0
}

// Filters returns the filters. They must not be changed.
func (p *Position) Filters() []string { return p.filters }

// Match finds the subjects that the filters cover.
func (p *Position) Match() {
	if len(p.filters) > 0 {
		p.matches = p.messages.Matching(p.filters)
	}
}

// Matches returns the IDs of the subjects that the filters cover, or nil without filters. The caller
// updates the set when the stream gains or loses a subject.
func (p *Position) Matches() *idset.Set { return p.matches }

// SetMatches is Match for a caller that finds the subjects itself.
func (p *Position) SetMatches(ids *idset.Set) { p.matches = ids }

// Watches reports whether the caller must call See for new messages.
func (p *Position) Watches() bool { return p.watches }

// NextSeq is the consumer sequence of the next delivery.
func (p *Position) NextSeq() uint64 { return p.nextSeq }

// LastGiven returns the highest stream sequence that was delivered, or the sequence before the start.
func (p *Position) LastGiven() uint64 { return p.lastGiven }

// Used reports whether a message was delivered or acknowledged since the last Start, Adopt or Restart.
func (p *Position) Used() bool { return p.lastDelivery != 0 || p.lastAck != 0 }

// Sequences returns the last delivery and the ack floor as the NATS server reports them.
func (p *Position) Sequences() (delivered, floor server.SequenceInfo) {
	delivered = server.SequenceInfo{Consumer: p.nextSeq - 1, Stream: p.lastGiven}
	floor.Consumer, floor.Stream = p.floors()
	if p.lastDelivery != 0 {
		last := p.messages.Time(p.lastDelivery)
		delivered.Last = &last
	}
	if p.lastAck != 0 {
		last := p.messages.Time(p.lastAck)
		floor.Last = &last
	}
	return delivered, floor
}

// Waiting returns the number of live messages that are still to be delivered.
func (p *Position) Waiting() uint64 {
	if p.watches {
		return p.count
	}
	return p.count + p.messages.EverStored()
}

// ahead is Waiting without the messages that wait for their key.
func (p *Position) ahead() uint64 { return p.Waiting() - p.keys.Waiting() }

func (p *Position) setWaiting(n uint64) {
	p.count = n
	if !p.watches {
		p.count -= p.messages.EverStored()
	}
}

// CountWaiting recounts the messages that are still to be delivered.
func (p *Position) CountWaiting() { p.countWaiting(nil) }

// countWaiting takes the filters if Match has just found their subjects, and otherwise nil.
func (p *Position) countWaiting(matched []string) {
	p.watches = len(p.filters) > 0 || p.keys != nil || p.cursor > p.messages.LastSeq()+1
	var ids *idset.Set
	if len(p.filters) > 1 || len(p.filters) == 1 && !p.messages.Subjects().CoversAll(p.filters[0]) {
		ids = p.matches
	}
	p.setWaiting(uint64(len(p.liveSkips())) + p.keys.Waiting() + p.messages.CountMatching(p.cursor, ids, matched))
}

// Recount makes a position without keys and acks current, after it was not told of some messages that came or went.
func (p *Position) Recount() {
	p.skips = slices.DeleteFunc(p.skips, func(skip uint64) bool { return skip&skipGone != 0 || !p.messages.Index().Has(skip) })
	if len(p.skips) == 0 {
		p.skips = nil // frees the memory
	}
	p.Match()
	p.CountWaiting()
}

// Wants reports whether the filters cover a subject.
func (p *Position) Wants(subject uint32) bool {
	return len(p.filters) == 0 || p.matches.Has(subject)
}

// See counts a new message for a consumer that watches. It reports whether the count changed. With keys,
// the position may then have changed too. level is that of the cluster.
func (p *Position) See(seq uint64, subject uint32, level int) bool {
	if seq < p.cursor || !p.Wants(subject) {
		return false
	}
	// Search need not inspect the other subjects' messages before this one. The cursor stays before them,
	// because a wider filter may still want them.
	switch {
	case p.keys == nil || p.ahead() > 0:
	case level < feature.KeyOrderFilters:
		p.cursor = seq
	default:
		p.peekCursor, p.peekSeq = p.cursor, seq
	}
	p.count++
	return true
}

// SeeCovered is See for a position that is told only of the messages that its filters cover, and that has no keys.
// It adds the subject to Matches. With caughtUp, no message was waiting, so the search skips the earlier ones.
// It reports whether the message waits.
func (p *Position) SeeCovered(seq uint64, subject uint32, caughtUp bool) bool {
	if seq < p.cursor {
		return false
	}
	if p.matches != nil {
		p.matches.Add(subject)
	}
	if caughtUp {
		p.cursor = seq
	}
	if p.watches {
		p.count++
	}
	return true
}

// ForgetMatches empties Matches while no message waits. The caller must then use SeeCovered, or call Match.
func (p *Position) ForgetMatches() {
	if p.matches != nil {
		*p.matches = idset.Set{}
	}
}

// Reached reports whether the consumer has inspected a sequence.
func (p *Position) Reached(seq uint64) bool { return seq < p.cursor }

// GoneAhead notes the removal of a message that is not Reached. It reports whether the count changed.
func (p *Position) GoneAhead(subject uint32) bool {
	wanted := p.Wants(subject)
	if wanted {
		p.count--
	}
	return wanted
}

// GoneBehind notes the removal of a message that is Reached and awaits no ack. It reports whether the
// position changed.
func (p *Position) GoneBehind(seq uint64, id uint32, subject string) bool {
	if p.waitsForKey(seq, id, subject) {
		p.keys.Remove(seq, subject)
		p.count--
		return true
	}
	if i := p.skipIndex(seq); i >= 0 {
		p.dropSkip(i)
		p.count--
		return true
	}
	return p.Unacked.ForgetExhausted(seq)
}

// Needs reports whether a message of an interest or work queue stream must be
// kept for this consumer (consumer.needAck of the NATS server).
func (p *Position) Needs(seq uint64, subject uint32) bool {
	if !p.Wants(subject) {
		return false
	}
	return seq >= p.cursor || p.Unacked.At(seq) != nil || p.skipIndex(seq) >= 0 || p.Unacked.IsExhausted(seq) ||
		p.keys != nil && p.waitsForKey(seq, subject, p.messages.Subjects().Name(subject))
}

// ForgetMessages notes the removal of all messages at once.
func (p *Position) ForgetMessages() {
	p.Unacked.Reset()
	p.resetKeys(p.keys.Rule())
	p.skips = nil
	p.ForgetMatches()
	p.setWaiting(0)
}

// SkipTo advances the consumer after a purge, so that it delivers no message below start
// (consumer.purge of the NATS server).
func (p *Position) SkipTo(start uint64) {
	start = max(start, 1)
	p.cursor = max(p.cursor, start)
	if len(p.skips) == 0 && p.keys.Waiting() == 0 {
		p.lastGiven = p.cursor - 1
	}
	p.floorStream = max(p.floorStream, start-1)
	if p.Unacked.Len() == 0 {
		p.floorConsumer, p.floorStream = p.nextSeq-1, p.lastGiven
	}
}

// OldestNeeded returns a sequence below which the consumer needs no message. It may be below the ack
// floor, because the floor passes messages that were given up.
func (p *Position) OldestNeeded() uint64 {
	_, oldest := p.floors()
	for seq := range p.Unacked.Exhausted() {
		oldest = min(oldest, seq)
	}
	return oldest
}

// HoldsUnmatched reports whether the consumer still has messages from before a change of its filters
// that the new filters do not cover.
func (p *Position) HoldsUnmatched() bool {
	stray := func(seq uint64) bool {
		r, ok := p.messages.Index().Get(seq)
		return ok && !p.Wants(r.Subject)
	}
	found := slices.ContainsFunc(p.liveSkips(), stray)
	p.Unacked.Each(func(d *inflight.Delivery) { found = found || stray(d.Seq) })
	for seq := range p.Unacked.Exhausted() {
		found = found || stray(seq)
	}
	return found
}

// Release frees the memory of a deleted consumer.
func (p *Position) Release() {
	p.Unacked.Release()
	p.skips, p.keys = nil, nil
}

// Memory returns the estimated RAM in bytes.
func (p *Position) Memory() int64 {
	return p.matches.Memory() + p.Unacked.Memory() + p.keys.Measure() + int64(8*cap(p.skips))
}
