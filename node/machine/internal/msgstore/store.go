package msgstore

import (
	"math"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/calendar"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/logspace"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/subjecttable"
)

// Shared has the components that all stores of a machine use together.
type Shared struct {
	Space    *logspace.Table
	Packer   *msgindex.Packer
	Prefixes *subjecttable.PrefixCache
	Searches *Searches
	Calendar *calendar.Calendar
}

// Store is the live messages of one stream. It must not be copied after its first use.
type Store struct {
	stream   command.Incarnation
	index    msgindex.Index
	subjects subjecttable.Table
	space    *logspace.Table
	calendar *calendar.Calendar
	saved    checkpoint.Object

	// Set by Configure.
	inMemory  bool    // messages are sized as in JetStream's memory store
	chained   bool    // the index links the messages of each subject
	queueTTLs bool    // messages expire by their own TTL
	usage     *uint64 // the account's counter, which includes bytes

	count, bytes  uint64 // live messages, and their size as the NATS server counts it
	first, last   uint64 // the first live sequence, or last+1; the last assigned sequence
	lastTimestamp int64  // of the last accepted message; 0 for none
	everStored    uint64

	// See replaced.go.
	replaced map[string]*replaced // by subject
	hidden   replaced             // the sum over all subjects

	outdated map[string]bool // by subject; see outdated.go

	// See search.go. No other store has had the serial, and the IDs have not been renumbered since it was set.
	searches *Searches
	serial   uint64
}

// New returns an empty store. The caller must call Configure before it uses the store.
func New(stream command.Incarnation, shared Shared, saved checkpoint.Object) Store {
	return Store{
		stream: stream, space: shared.Space, calendar: shared.Calendar, saved: saved,
		index: msgindex.New(shared.Packer, saved), subjects: subjecttable.New(shared.Prefixes, saved),
		searches: shared.Searches, serial: shared.Searches.nextSerial(),
	}
}

// Configure applies a stream configuration. From now on the store counts its bytes in *usage too.
func (s *Store) Configure(config *server.StreamConfig, usage *uint64) {
	if s.usage != nil {
		*s.usage -= s.bytes
	}
	s.usage = usage
	*s.usage += s.bytes
	s.inMemory, s.chained, s.queueTTLs = config.Storage == server.MemoryStorage, config.MaxMsgsPer > 1, config.AllowMsgTTL
}

// Index returns the message index, for searches only. All changes must go through the Store.
func (s *Store) Index() *msgindex.Index { return &s.index }

// Subjects returns the subject table, for searches only. All changes must go through the Store.
func (s *Store) Subjects() *subjecttable.Table { return &s.subjects }

// Count returns the number of live messages.
func (s *Store) Count() uint64 { return s.count }

// Bytes returns the size of the live messages as the NATS server counts it.
func (s *Store) Bytes() uint64 { return s.bytes }

// FirstSeq returns the first live sequence. An empty store returns LastSeq()+1, or 0 if it is new.
func (s *Store) FirstSeq() uint64 { return s.first }

// LastSeq returns the last sequence that was assigned.
func (s *Store) LastSeq() uint64 { return s.last }

// LastTimestamp returns the time of the last accepted message, or 0.
func (s *Store) LastTimestamp() int64 { return s.lastTimestamp }

// EverStored returns the number of messages that were ever stored.
func (s *Store) EverStored() uint64 { return s.everStored }

// StartAt sets the sequence of a new store's first message. It does nothing for 0.
func (s *Store) StartAt(first uint64) {
	if first > 0 {
		s.first, s.last = first, first-1
	}
}

// AddSubject interns a subject that has no ID. If a large table has no subject in use, the IDs
// restart from 0, because the table would otherwise keep its size. AddSubject reports that case.
func (s *Store) AddSubject(subject string) (id uint32, renumbered bool) {
	if renumbered = s.subjects.Len() == 0 && s.subjects.IDs() > subjecttable.NamesPerPage; renumbered {
		s.subjects.Reset()
		s.ForgetSearches()
	}
	return s.subjects.Add(subject), renumbered
}

// Append stores a message under the next sequence. Its subject must have an ID, and entrySize is the
// length of its log entry's data. A result other than 0 is the end of its TTL, which may be the
// earliest in the stream.
func (s *Store) Append(r *msgindex.Record, ttl uint32, entrySize int) (expiry int64) {
	seq, subjectLen := s.last+1, len(s.subjects.Name(r.Subject))
	s.countMessage(seq, r.Subject, s.Size(subjectLen, r.Content))
	expiry = s.index.Append(seq, r, ttl, s.queueTTLs)
	s.space.Add(r.Entry, entrySize, logspace.MessageSize(subjectLen, r.Content))
	if s.count == 1 {
		s.first = seq
	}
	if s.HasOutdated() {
		delete(s.outdated, s.subjects.Name(r.Subject))
	}
	s.everStored++
	s.last, s.lastTimestamp = seq, r.Time()
	return expiry
}

// countMessage counts a message that becomes the last of its subject.
func (s *Store) countMessage(seq uint64, id uint32, size uint64) {
	if s.chained && s.subjects.Count(id) > 0 && s.subjects.LastExact(id) {
		s.index.Link(s.subjects.Last(id), seq)
	}
	s.subjects.Stored(id, seq, size)
	s.count++
	s.addBytes(size)
}

// addBytes adds to the stream's and the account's bytes. A negated size subtracts, modulo 2^64.
func (s *Store) addBytes(n uint64) {
	s.bytes += n
	*s.usage += n
}

// Discard assigns the next sequence to an accepted message without storing it.
func (s *Store) Discard(timestamp int64) {
	s.SkipTo(s.last + 1)
	s.lastTimestamp = timestamp
}

// SkipTo assigns the sequences up to seq without messages. It reports false if all were assigned.
func (s *Store) SkipTo(seq uint64) bool {
	if seq <= s.last {
		return false
	}
	s.index.Skip(s.last, seq-s.last)
	s.last = seq
	if s.count == 0 {
		s.first = seq + 1
	}
	return true
}

// Remove removes a live message, and returns its subject. If that was the subject's only message,
// Remove releases the subject's ID and reports so.
func (s *Store) Remove(seq uint64) (id uint32, subject string, released bool) {
	r, removed := s.index.Remove(seq)
	id, subject = r.Subject, s.subjects.Name(r.Subject)
	s.space.Remove(r.Entry, 1, logspace.MessageSize(len(subject), r.Content))
	size := s.Size(len(subject), r.Content)
	s.count--
	s.addBytes(-size)
	if gone := s.replacementOf(seq, id); gone != nil {
		s.hide(gone, -1, -int64(size))
	}
	s.subjects.Removed(id, seq, size)
	if released = s.subjects.Count(id) == 0; released {
		delete(s.outdated, subject)
		s.subjects.Release(id)
	} else if s.chained && s.subjects.First(id) == seq+1 && !s.subjects.FirstExact(id) { // it was the oldest
		if next, ok := s.index.NextInChain(removed); ok {
			s.subjects.SetFirst(id, next, true)
		}
	}
	s.index.Prune(removed)
	if seq == s.first {
		s.moveFirst(seq + 1)
	}
	return id, subject, released
}

// moveFirst sets first to the first live sequence at or after seq.
func (s *Store) moveFirst(seq uint64) {
	if s.count == 0 {
		s.first = s.last + 1
		return
	}
	s.first, _ = s.index.Next(seq)
}

// Purge selects the oldest messages that a filter covers, and calls remove for each, which must call
// Remove. All says that the filter covers everything. Purge spares the last keep messages and, unless
// before is 0, those at or after before. It returns the number of messages, at most limit.
func (s *Store) Purge(filter string, all bool, before, keep, limit uint64, remove func(seq uint64)) uint64 {
	var ids *idset.Set
	id, known := s.subjects.Literal(filter)
	total, seq := s.count, s.first
	switch {
	case all:
	case known:
		total = uint64(s.subjects.Count(id))
	default:
		ids = s.subjects.Matching([]string{filter})
		total = s.CountFrom(0, ids)
		seq, _ = s.subjects.Bounds(ids)
	}
	if keep >= total {
		return 0
	}
	end, most := s.last+1, min(total-keep, limit)
	if before > 0 {
		end = min(before, end)
	}
	removed := uint64(0)
	for ; removed < most; seq++ {
		var ok bool
		switch {
		case all:
			seq, ok = s.first, s.count > 0
		case known:
			seq, ok = s.NextOf(seq, id)
		default:
			seq, ok = s.index.NextIn(seq, ids)
		}
		if !ok || seq >= end {
			break
		}
		remove(seq)
		removed++
	}
	for id := range ids.All() { // later searches need not look below seq
		if s.subjects.Count(id) > 0 && s.subjects.First(id) < seq {
			s.subjects.SetFirst(id, seq, false)
		}
	}
	return removed
}

// Clear removes all messages at once, and raises the next sequence to at least next. It defers most
// of the accounting of log space: see logspace.Table.RemoveLater.
func (s *Store) Clear(next uint64) {
	if s.saved.Capturing() {
		s.saved.StopRepacks() // the blocks are about to go
		s.Capture(math.MaxInt)
	}
	space, names := s.space, s.subjects.Reset()
	s.ForgetSearches()
	s.index.Clear(func(b msgindex.Block) {
		if b.Sealed() {
			space.RemoveLater(func() { releaseSpace(space, b, names) })
		} else {
			releaseSpace(space, b, names) // now, because an open block's rows may be reused
		}
	})
	s.replaced, s.hidden, s.outdated = nil, replaced{}, nil
	s.count = 0
	s.addBytes(-s.bytes)
	s.last = max(s.last+1, next) - 1
	s.first = s.last + 1
}

// releaseSpace subtracts the live messages of a block from their log entries.
func releaseSpace(space *logspace.Table, b msgindex.Block, names subjecttable.Names) {
	entry, count, live := uint64(0), 0, 0
	for _, r := range b.Messages(0) {
		if r.Entry != entry {
			if count > 0 {
				space.Remove(entry, count, live)
			}
			entry, count, live = r.Entry, 0, 0
		}
		count++
		live += logspace.MessageSize(len(names.Name(r.Subject)), r.Content)
	}
	if count > 0 {
		space.Remove(entry, count, live)
	}
}

// Chained reports whether the index links the messages of each subject.
func (s *Store) Chained() bool { return s.chained }

// DropChains removes all links between messages.
func (s *Store) DropChains() { s.index.DropChains() }

// Relink links seq to an earlier sequence, if that is still a live message of the subject. The ID
// may have been reused for another subject since the caller saw the earlier sequence.
func (s *Store) Relink(previous, seq uint64, id uint32) {
	if found, ok := s.index.SubjectOf(previous); ok && found == id {
		s.index.Link(previous, seq)
	}
}

// CollectTTLs finds the TTLs of the stored messages, after a restore or after TTLs were enabled.
func (s *Store) CollectTTLs() { s.index.CollectTTLs(s.queueTTLs) }

// Shrink frees memory that the store no longer needs.
func (s *Store) Shrink() { s.subjects.Shrink() }

// Memory returns the estimated RAM in bytes.
func (s *Store) Memory() int64 {
	return s.index.Memory() + s.subjects.Memory() + int64((len(s.replaced)+len(s.outdated))*ram.ReplacedBytes)
}
