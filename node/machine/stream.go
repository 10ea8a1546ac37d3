package machine

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// Stream is one stream: its configuration, the index of its messages, and its
// consumers. What its methods return is of the last applied entry.
type Stream struct {
	machine     *Machine
	account     *Account
	incarnation Incarnation
	config      *server.StreamConfig // never changed in place
	encoded     []byte               // config as JSON
	configSum   uint32               // checksum of encoded, for Summary
	circular    []bool               // of its sources, once somebody asked; see circular
	created     int64                // stamp
	deleted     bool

	index    index
	subjects subjectTable
	dedup    dedupWindow

	msgs, bytes uint64  // live messages, and their size as the NATS server counts it
	first, last uint64  // first live sequence, or last+1; last sequence given away
	lastStamp   int64   // of the message that last was given to; 0 none
	lastID      string  // message ID of the last message, or empty
	stored      uint64  // messages ever stored; Consumer.count is relative to it
	counted     *uint64 // where the account counts bytes as well

	origins     map[string]*originState // by SourceName; nil for none
	mirrorReady bool                    // see MirrorReady
	intake      bool                    // is being filled, see intake.go

	consumers []*Consumer // by incarnation, which is the order of creation
	public    int         // how many of them the API shows, see Consumer.Direct
	limited   int         // how many of them are limitable
	byName    map[string]*Consumer
	// filters are those of all consumers; watchers are consumers that look at every new message
	// (Consumer.watches), readers those that want every one without a look. See watchers.go.
	filters           patternIndex
	watchers, readers []*Consumer
	told              uint64 // counts what consumers were told by their filters

	ttls       dueQueue[*block] // those with messages that end
	immortals  bool             // a message that never ends was stored; see ttl.go
	mortalFrom uint64           // with immortals: nothing below it ever ends by MaxAge

	fast map[string]*fastBatch // fast-ingest batches that have not ended, by ID

	schedules map[uint32]schedule // by ID of the subject
	scheduled timerHeap           // when they are due

	review      review               // see settle.go
	rolled      map[string]*replaced // by subject, what the review removes; see rollup.go
	hidden      replaced             // all of them together
	expiryDue   [expiryKinds]int64   // when time next changes something, 0 for never; see earliest
	expiryPlace int                  // in Machine.expiry
	storedIn    uint64               // entry for which EventStored was sent
	purging     bool                 // messages are being removed in bulk: no EventTerminated
	changed     streamChanges
	pending     pendingPages // of the present capture
	found       search       // the last one

	memory        memoryShare
	peakSchedules int // see shrunk
}

// Incarnation names this stream and no other of the same name.
func (s *Stream) Incarnation() Incarnation { return s.incarnation }

// Name is the stream's name.
func (s *Stream) Name() string { return s.config.Name }

// Account is the account that the stream belongs to.
func (s *Stream) Account() *Account { return s.account }

// Config is the configuration in force. It must not be changed.
func (s *Stream) Config() *server.StreamConfig { return s.config }

// Created is when the stream was created.
func (s *Stream) Created() time.Time { return time.Unix(0, s.created).UTC() }

// LastSeq is the sequence of the last message that was stored.
func (s *Stream) LastSeq() uint64 { return s.last }

// State returns the stream's numbers as the NATS server reports them. The
// lists of subjects and of deleted sequences are left out: see Subjects and
// Deleted.
func (s *Stream) State() server.StreamState {
	state := server.StreamState{
		Msgs: s.msgs, Bytes: s.bytes, FirstSeq: s.first, LastSeq: s.last,
		NumSubjects: s.subjects.live, Consumers: s.public,
	}
	if s.msgs > 0 {
		state.FirstTime = time.Unix(0, s.stampOf(s.first)).UTC()
	}
	if s.lastStamp != 0 {
		state.LastTime = time.Unix(0, s.lastStamp).UTC()
	}
	if s.last >= s.first && s.last > 0 {
		state.NumDeleted = int(s.last - s.first + 1 - s.msgs)
	}
	return state
}

// Deleted returns the sequences between the first and the last that have no
// message.
func (s *Stream) Deleted() []uint64 {
	if s.last == 0 {
		return nil
	}
	gone := make([]uint64, 0, s.last+1-s.first-s.msgs)
	next := s.first
	skip := func(end uint64) {
		for ; next < end; next++ {
			gone = append(gone, next)
		}
	}
	for _, b := range s.index.blocks {
		skip(b.first)
		for i := b.nextDead(int(next - b.first)); i < b.count; i = b.nextDead(i + 1) {
			gone = append(gone, b.first+uint64(i))
		}
		next = b.end()
	}
	skip(s.last + 1)
	return gone
}

// Message finds the message with that sequence.
func (s *Stream) Message(seq uint64) (Stored, bool) {
	r, ok := s.index.get(seq)
	if !ok || s.rolledUp(seq, r.subject) {
		return Stored{}, false
	}
	return s.describe(seq, &r), true
}

// Last finds the last message of a subject, or of any subject that matches
// when it has wildcards.
func (s *Stream) Last(subject string) (Stored, bool) {
	if seq, _ := s.lastOf(subject, math.MaxInt); seq > 0 {
		return s.Message(seq)
	}
	return Stored{}, false
}

// LastOfLiteral finds the last message of exactly that subject, which may read like a
// filter: a client can publish to such a one.
func (s *Stream) LastOfLiteral(subject string) (Stored, bool) {
	return s.Message(s.lastOfLiteral([]byte(subject)))
}

// recentMessages is how many sequences lastOf looks at before it looks at subjects.
const recentMessages = 16

// lastOf is the sequence that Last finds, 0 for none. It looks at no more than most subjects:
// if there are more, looked is above that, and the sequence means nothing.
func (s *Stream) lastOf(subject string, most int) (newest uint64, looked int) {
	if id, ok := s.subjects.named(subject); ok {
		return s.lastShown(id), 0
	}
	if isLiteral(subject) {
		return 0, 0
	}
	for seq := s.last; seq > 0 && s.last-seq < recentMessages; seq-- {
		if r, ok := s.index.get(seq); ok && covers(subject, s.subjects.list[r.subject].name) && !s.rolledUp(seq, r.subject) {
			return seq, 0
		}
	}
	looked = s.eachCovered(subject, most, func(id uint32) {
		if s.subjects.list[id].last > newest {
			newest = max(newest, s.lastShown(id))
		}
	})
	return newest, looked
}

// Next finds the first message at or after a sequence whose subject matches
// the filter; an empty filter matches all.
func (s *Stream) Next(from uint64, filter string) (Stored, bool) {
	if seq, ok := s.nextShown(from, filter); ok {
		return s.Message(seq)
	}
	return Stored{}, false
}

// next is Next with what was replaced and has not gone yet.
func (s *Stream) next(from uint64, filter string) (uint64, bool) {
	from = max(from, s.first)
	if s.subjects.all(filter) {
		return s.index.next(from)
	}
	if id, ok := s.subjects.named(filter); ok {
		return s.nextOf(from, id)
	}
	if isLiteral(filter) {
		return 0, false
	}
	found := s.search(filter)
	if from > found.last {
		return 0, false
	}
	return s.index.nextIn(max(from, found.first), found.ids)
}

// search is what a filter with wildcards finds. Whoever reads on with the same filter
// asks again for each message.
type search struct {
	filter      string
	at          uint64 // the last sequence then: no subject comes without another one
	ids         *idSet // may have some that are gone
	first, last uint64 // all their messages are between these
}

func (s *Stream) search(filter string) *search {
	if s.found.filter != filter || s.found.at != s.last {
		ids := s.matching([]string{filter})
		first, last := s.subjects.span(ids)
		s.found = search{filter: filter, at: s.last, ids: ids, first: first, last: last}
	}
	return &s.found
}

// SubjectCount is a subject with the number of its live messages.
type SubjectCount struct {
	Subject  string
	Messages uint64
}

// Subjects returns the subjects that match the filter and have messages, in
// order; an empty filter matches all.
func (s *Stream) Subjects(filter string) []SubjectCount {
	all, _ := s.SubjectPage(filter, 0, len(s.subjects.list))
	slices.SortFunc(all, func(a, b SubjectCount) int { return cmp.Compare(a.Subject, b.Subject) })
	return all
}

// SubjectPage is a part of what Subjects returns, from an offset on no more than most, and
// tells how many there are in all. The subjects are in the order of their IDs, for which
// nothing has to be sorted: it stays as long as none comes or goes.
func (s *Stream) SubjectPage(filter string, offset, most int) (page []SubjectCount, total int) {
	if filter == "" {
		filter = anyTail
	}
	for id := range s.matching([]string{filter}).each() {
		if total++; total > offset && len(page) < most {
			sub := &s.subjects.list[id]
			page = append(page, SubjectCount{Subject: sub.name, Messages: uint64(sub.count)})
		}
	}
	return page, total
}

// Consumers returns the stream's consumers, ordered by name.
func (s *Stream) Consumers() []*Consumer {
	all := slices.Clone(s.consumers)
	slices.SortFunc(all, func(a, b *Consumer) int { return cmp.Compare(a.name, b.name) })
	return all
}

// ConsumerCount is how many consumers the stream has.
func (s *Stream) ConsumerCount() int { return len(s.consumers) }

// Consumer returns the consumer of that name, or nil.
func (s *Stream) Consumer(name string) *Consumer { return s.byName[name] }

// matching returns the IDs of the subjects with messages that one of the filters covers.
func (s *Stream) matching(filters []string) *idSet {
	t := &s.subjects
	set := &idSet{}
	var scanned []string
	looked := 0 // subjects, of some heads
	for _, filter := range filters {
		head := literalHead(filter)
		switch {
		case head == filter:
			if id, ok := t.ids[filter]; ok {
				set.add(id)
			}
		case t.all(filter):
			return t.every()
		case looked <= len(t.list) && usesHeads(s, head):
			tables := len(t.heads)
			looked += s.eachCovered(filter, math.MaxInt, set.add)
			looked += (len(t.heads) - tables) * 2 * len(t.list)
		default:
			scanned = append(scanned, filter)
		}
	}
	if len(scanned) == 0 {
		return set
	}
	covered, _ := Covering(scanned)
	for id := range t.list {
		if sub := &t.list[id]; sub.count > 0 && covered(sub.name) {
			set.add(uint32(id))
		}
	}
	return set
}

// addBytes counts bytes of messages that came, or of those that went: the numbers
// wrap around.
func (s *Stream) addBytes(n uint64) {
	s.bytes += n
	*s.counted += n
}

// nextOf returns the first live sequence at or after from of a subject.
func (s *Stream) nextOf(from uint64, id uint32) (uint64, bool) {
	sub := &s.subjects.list[id]
	if from > sub.last {
		return 0, false
	}
	return s.index.nextOf(max(from, sub.first), id)
}

// firstSeq returns the first live sequence of a subject that has one.
func (s *Stream) firstSeq(id uint32) uint64 {
	sub := &s.subjects.list[id]
	if !sub.firstExact {
		sub.first, _ = s.index.nextOf(sub.first, id)
		sub.firstExact = true
	}
	return sub.first
}

// lastSeq returns the last live sequence of a subject that has one.
func (s *Stream) lastSeq(id uint32) uint64 {
	sub := &s.subjects.list[id]
	if !sub.lastExact {
		s.findLasts()
	}
	return sub.last
}

// findLasts finds the last messages of all subjects that lost theirs, in one pass: one by one,
// each may take a look at the whole stream.
func (s *Stream) findLasts() {
	t := &s.subjects
	left, from, to, some := 0, uint64(0), uint64(math.MaxUint64), uint32(0)
	for id := range t.lastless.each() {
		if sub := &t.list[id]; sub.lastExact {
			t.lastless.remove(id)
		} else {
			left, from, to, some = left+1, max(from, sub.last), min(to, sub.first), id
		}
	}
	found := func(seq uint64, id uint32) bool {
		t.list[id].last, t.list[id].lastExact = seq, true
		t.lastless.remove(id)
		left--
		return left > 0
	}
	if left == 1 { // the same, faster
		seq, _ := s.index.previousOf(from, some)
		found(seq, some)
	} else {
		s.index.back(from, to, &t.lastless, found)
	}
}

// lastShown is lastSeq, but 0 when what the subject has was replaced.
func (s *Stream) lastShown(id uint32) uint64 {
	if seq := s.lastSeq(id); !s.rolledUp(seq, id) {
		return seq
	}
	return 0
}

// stampOf returns the stamp of a live message.
func (s *Stream) stampOf(seq uint64) int64 {
	r, _ := s.index.get(seq)
	return r.stamp + int64(r.slot)
}

func (s *Stream) describe(seq uint64, r *record) Stored {
	return Stored{Seq: seq, Stamp: r.stamp + int64(r.slot), Location: s.locate(r)}
}

// locate computes where a message's command lies: the index keeps the length
// of header and payload, the rest of the command's length follows.
func (s *Stream) locate(r *record) Location {
	subject := len(s.subjects.list[r.subject].name)
	body := s.incarnation.encodedLen() + uvarintLen(uint64(subject)) + subject + int(r.content>>1)
	return Location{Index: r.entry, Offset: r.offset, Size: uint32(1 + uvarintLen(uint64(body)) + body)}
}

// size is what the NATS server counts for a message of that subject length:
// its file store and its memory store frame a message differently
// (fileStoreMsgSizeRaw, memStoreMsgSizeRaw). The length field of a header is
// counted in the content.
func (s *Stream) size(subject int, content uint32) uint64 {
	size := uint64(subject) + uint64(content>>1)
	if s.config.Storage == server.MemoryStorage {
		return size + 16 - uint64(content&1)*headerLengthSize
	}
	return size + 30
}
