package subjecttable

import (
	"math"
	"strings"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/wildcard"
)

// Table gives every subject of a stream a small ID, by which the message index knows it. A Table
// must not be copied after its first use.
type Table struct {
	ids    map[string]uint32
	list   []state  // by ID
	free   []uint32 // IDs without messages
	live   int      // subjects with messages
	common string   // a prefix, ending in a dot, of all subjects with messages
	recent uint32   // ID of the last lookup, a guess for the next one
	// inexactLast has the subjects whose last message was removed, until FindLasts runs.
	inexactLast idset.Set

	// See prefix.go.
	cache    *PrefixCache
	prefixes []*prefixIndex // one for each number of tokens that a filter has asked for

	// See checkpoint.go.
	saved      checkpoint.Object
	changed    idset.Set // pages for the next checkpoint
	capturing  idset.Set // pages that the current checkpoint has yet to encode
	savedPages int       // checkpoints have written the pages below this number

	// For the memory estimate.
	nameBytes, peakNameBytes int64
	peak                     int // of ids; see ram.Shrunk
}

// New returns an empty table that saves its pages under a stream's keys.
func New(cache *PrefixCache, saved checkpoint.Object) Table { return Table{cache: cache, saved: saved} }

// state counts the live messages of one subject. While count is above zero, all of them lie between
// first and last. The exact flags say whether those two sequences are live themselves. An inexact
// bound is resolved when a caller needs it.
type state struct {
	name        string // empty: the ID is free
	first, last uint64
	bytes       uint64
	count       uint32
	firstExact  bool
	lastExact   bool
}

// Len returns the number of subjects with messages.
func (t *Table) Len() int { return t.live }

// IDs returns the number of IDs, including free ones. Every ID is below it.
func (t *Table) IDs() int { return len(t.list) }

// Name returns the subject of an ID, or "" if the ID is free.
func (t *Table) Name(id uint32) string { return t.list[id].name }

// Count returns the number of a subject's live messages.
func (t *Table) Count(id uint32) uint32 { return t.list[id].count }

// Bytes returns the size of a subject's live messages.
func (t *Table) Bytes(id uint32) uint64 { return t.list[id].bytes }

// First returns a lower bound for the sequences of a subject. See FirstExact.
func (t *Table) First(id uint32) uint64 { return t.list[id].first }

// FirstExact reports whether First is the sequence of the subject's first message.
func (t *Table) FirstExact(id uint32) bool { return t.list[id].firstExact }

// SetFirst raises the lower bound of a subject.
func (t *Table) SetFirst(id uint32, seq uint64, exact bool) {
	t.list[id].first, t.list[id].firstExact = seq, exact
}

// Last returns an upper bound for the sequences of a subject. See LastExact.
func (t *Table) Last(id uint32) uint64 { return t.list[id].last }

// LastExact reports whether Last is the sequence of the subject's last message.
func (t *Table) LastExact(id uint32) bool { return t.list[id].lastExact }

// Bounds returns two sequences between which all messages of the given subjects lie.
func (t *Table) Bounds(ids *idset.Set) (first, last uint64) {
	first = math.MaxUint64
	for id := range ids.All() {
		first, last = min(first, t.list[id].first), max(last, t.list[id].last)
	}
	return first, last
}

// AllIDs returns the IDs of all subjects with messages.
func (t *Table) AllIDs() *idset.Set { return t.withoutFree(idset.Below(len(t.list))) }

// InUse returns a copy of a set without the free IDs.
func (t *Table) InUse(ids *idset.Set) *idset.Set { return t.withoutFree(ids.Clone()) }

func (t *Table) withoutFree(set *idset.Set) *idset.Set {
	for _, id := range t.free {
		set.Remove(id)
	}
	return set
}

// Lookup finds a subject with live messages. It does not allocate.
func (t *Table) Lookup(subject []byte) (uint32, bool) {
	if int(t.recent) < len(t.list) && t.list[t.recent].name == string(subject) && len(subject) > 0 {
		return t.recent, true
	}
	id, ok := t.ids[string(subject)]
	if ok {
		t.recent = id
	}
	return id, ok
}

// ID finds a subject with live messages by its exact name, which may look like a filter.
func (t *Table) ID(subject string) (uint32, bool) {
	id, ok := t.ids[subject]
	return id, ok
}

// Literal finds the subject that a filter without wildcards covers. It fails for any other filter,
// even if a client has published to a subject with that name.
func (t *Table) Literal(filter string) (uint32, bool) {
	id, ok := t.ids[filter]
	return id, ok && wildcard.IsLiteral(filter)
}

// CoversAll reports whether a filter is known to cover every subject with messages, without a look
// at the subjects. An empty filter covers all.
func (t *Table) CoversAll(filter string) bool {
	if filter == "" {
		return true
	}
	prefix := wildcard.LiteralPrefix(filter)
	return filter[len(prefix):] == wildcard.AnyTail && strings.HasPrefix(t.common, prefix)
}

// Add interns a subject that has no ID.
func (t *Table) Add(subject string) uint32 {
	id := uint32(len(t.list))
	if n := len(t.free); n > 0 {
		id, t.free = t.free[n-1], t.free[:n-1]
	}
	t.preserve(id)
	t.changed.Add(id / NamesPerPage)
	if int(id) < len(t.list) {
		t.list[id] = state{name: subject}
	} else {
		t.list = append(t.list, state{name: subject})
	}
	ram.SetIn(&t.ids, subject, id)
	t.counted(subject)
	t.recent = id
	for _, h := range t.prefixes {
		h.add(subject, id)
	}
	return id
}

// counted counts one more subject with messages.
func (t *Table) counted(subject string) {
	t.nameBytes += ram.TextBytes(len(subject))
	if t.live++; t.live == 1 {
		t.common = subject
	}
	for !strings.HasPrefix(subject, t.common) || !strings.HasSuffix(t.common, ".") && t.common != "" {
		t.common = t.common[:strings.LastIndexByte(strings.TrimSuffix(t.common, "."), '.')+1]
	}
}

// Release frees the ID of a subject that has no messages left.
func (t *Table) Release(id uint32) {
	t.preserve(id)
	for _, h := range t.prefixes {
		h.remove(t.list[id].name, id)
	}
	delete(t.ids, t.list[id].name)
	t.nameBytes -= ram.TextBytes(len(t.list[id].name))
	t.inexactLast.Remove(id)
	t.list[id] = state{}
	t.free = append(t.free, id)
	t.live--
}

// Names maps the IDs that a table had before Reset to their subjects.
type Names struct{ list []state }

// Name returns the subject of an ID.
func (n Names) Name(id uint32) string { return n.list[id].name }

// Reset empties the table and deletes its pages from the checkpoint. It returns the former names.
func (t *Table) Reset() Names {
	t.Capture(math.MaxInt)
	for page := range t.savedPages {
		t.saved.DeletePage(checkpoint.KeyNames, uint64(page))
	}
	former := Names{t.list}
	*t = New(t.cache, t.saved)
	return former
}

// Stored counts a new message of that size, which becomes the last of its subject.
func (t *Table) Stored(id uint32, seq, size uint64) {
	s := &t.list[id]
	if s.count == 0 {
		s.first, s.firstExact = seq, true
	}
	s.last, s.lastExact = seq, true
	s.count++
	s.bytes += size
}

// Removed subtracts a message, and tightens the subject's bounds as far as it can without a search.
func (t *Table) Removed(id uint32, seq, size uint64) {
	s := &t.list[id]
	s.count--
	s.bytes -= size
	switch {
	case seq == s.first && s.count == 1 && s.lastExact && s.last != seq:
		s.first, s.firstExact = s.last, true
	case seq == s.first:
		s.first, s.firstExact = seq+1, false
	}
	switch {
	case seq == s.last && s.count == 1 && s.firstExact && s.first != seq:
		s.last, s.lastExact = s.first, true
	case seq == s.last:
		s.last, s.lastExact = seq-1, false
	}
	if !s.lastExact {
		t.inexactLast.Add(id)
	}
}

// FindLasts makes Last exact for all subjects in one pass. A separate search for each subject could
// scan the whole stream each time.
func (t *Table) FindLasts(messages *msgindex.Index) {
	left, from, to, some := 0, uint64(0), uint64(math.MaxUint64), uint32(0)
	for id := range t.inexactLast.All() {
		if sub := &t.list[id]; sub.lastExact {
			t.inexactLast.Remove(id)
		} else {
			left, from, to, some = left+1, max(from, sub.last), min(to, sub.first), id
		}
	}
	found := func(seq uint64, id uint32) bool {
		t.list[id].last, t.list[id].lastExact = seq, true
		t.inexactLast.Remove(id)
		left--
		return left > 0
	}
	if left == 1 { // a faster search for a single subject
		seq, _ := messages.PreviousOf(from, some)
		found(seq, some)
	} else {
		messages.Backward(from, to, &t.inexactLast, found)
	}
}

// Shrink frees memory that the table no longer needs.
func (t *Table) Shrink() {
	t.ids = ram.Shrunk(t.ids, &t.peak)
	t.peakNameBytes = max(t.peakNameBytes, t.nameBytes)
}

// Memory returns the estimated RAM in bytes. It counts the names twice, because a checkpoint may have
// to copy all of them at once. The second share stays until Reset, because a restart reads pages
// that still hold released names.
func (t *Table) Memory() int64 {
	return int64(len(t.list)*ram.SubjectBytes+t.peak*ram.SubjectKeyBytes+4*cap(t.free)) + t.nameBytes + t.peakNameBytes + t.inexactLast.Memory()
}

// NameBytes returns the RAM of the names of the live subjects. Unlike Memory, it depends only on those names.
func (t *Table) NameBytes() int64 { return t.nameBytes }
