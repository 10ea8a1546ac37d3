package machine

import (
	"math"
	"strings"
)

// subjectTable gives every subject of a stream a small number, under which the
// index knows it. A number whose last message is gone is given away again.
type subjectTable struct {
	ids  map[string]uint32
	list []subjectState // by ID
	free []uint32       // IDs without messages
	live int            // subjects with messages
	// common is a beginning, up to a dot, of the names of all subjects with messages.
	common string
	heads  []*subjectHeads // by how many tokens, as far as filters asked for them
	// lastless are the subjects whose last message went, until somebody asks for the one before.
	lastless idSet

	last uint32 // ID of the last lookup, a guess for the next one

	// For the memory estimate.
	nameBytes, peakNameBytes int64
	peak                     int // of ids, see shrunk
}

// subjectState counts the live messages of one subject. While count is above
// zero, no live message is below first or above last; the exact flags say
// whether these two are live themselves, which is found out when asked for.
type subjectState struct {
	name        string // empty: the ID is free
	first, last uint64
	bytes       uint64
	count       uint32
	firstExact  bool
	lastExact   bool
}

// every returns the IDs of all subjects with messages.
func (t *subjectTable) every() *idSet {
	set := idsBelow(len(t.list))
	for _, id := range t.free {
		set.remove(id)
	}
	return set
}

// lookup finds a subject with live messages. It does not allocate.
func (t *subjectTable) lookup(subject []byte) (uint32, bool) {
	if int(t.last) < len(t.list) && t.list[t.last].name == string(subject) && len(subject) > 0 {
		return t.last, true
	}
	id, ok := t.ids[string(subject)]
	if ok {
		t.last = id
	}
	return id, ok
}

// named finds the one subject with live messages that a filter covers, if it has no
// wildcard: a client can publish to a subject that reads like a filter.
func (t *subjectTable) named(filter string) (uint32, bool) {
	id, ok := t.ids[filter]
	return id, ok && isLiteral(filter)
}

// nextID is the ID that the next subject gets.
func (t *subjectTable) nextID() uint32 {
	if n := len(t.free); n > 0 {
		return t.free[n-1]
	}
	return uint32(len(t.list))
}

// add interns a subject that has no ID.
func (t *subjectTable) add(subject string) uint32 {
	id := t.nextID()
	if n := len(t.free); n > 0 {
		t.free = t.free[:n-1]
		t.list[id] = subjectState{name: subject}
	} else {
		t.list = append(t.list, subjectState{name: subject})
	}
	setIn(&t.ids, subject, id)
	t.counted(subject)
	t.last = id
	for _, h := range t.heads {
		h.add(subject, id)
	}
	return id
}

// counted takes note of one more subject with messages.
func (t *subjectTable) counted(subject string) {
	t.nameBytes += textBytes(len(subject))
	if t.live++; t.live == 1 {
		t.common = subject
	}
	for !strings.HasPrefix(subject, t.common) || !strings.HasSuffix(t.common, ".") && t.common != "" {
		t.common = t.common[:strings.LastIndexByte(strings.TrimSuffix(t.common, "."), '.')+1]
	}
}

// all tells whether a filter covers every subject with messages, as far as that shows
// without a look at them. An empty one covers all.
func (t *subjectTable) all(filter string) bool {
	if filter == "" {
		return true
	}
	head := literalHead(filter)
	return filter[len(head):] == anyTail && strings.HasPrefix(t.common, head)
}

// release frees an ID whose count fell to zero.
func (t *subjectTable) release(id uint32) {
	for _, h := range t.heads {
		h.remove(t.list[id].name, id)
	}
	delete(t.ids, t.list[id].name)
	t.nameBytes -= textBytes(len(t.list[id].name))
	t.lastless.remove(id)
	t.list[id] = subjectState{}
	t.free = append(t.free, id)
	t.live--
}

// span returns two sequences between which all messages of some subjects are.
func (t *subjectTable) span(ids *idSet) (first, last uint64) {
	first = math.MaxUint64
	for id := range ids.each() {
		first, last = min(first, t.list[id].first), max(last, t.list[id].last)
	}
	return first, last
}

// rebuild derives the rest of the table from the counts in list.
func (t *subjectTable) rebuild() {
	t.ids, t.peak = make(map[string]uint32, len(t.list)), len(t.list)
	for id := range t.list {
		t.peakNameBytes += textBytes(len(t.list[id].name))
		if sub := &t.list[id]; sub.count > 0 {
			t.ids[sub.name] = uint32(id)
			t.counted(sub.name)
		} else {
			*sub = subjectState{}
			t.free = append(t.free, uint32(id))
		}
	}
}

// stored counts a new message of that size, which is the last of its subject.
func (s *subjectState) stored(seq, size uint64) {
	if s.count == 0 {
		s.first, s.firstExact = seq, true
	}
	s.last, s.lastExact = seq, true
	s.count++
	s.bytes += size
}

// removed uncounts a message and keeps the bounds as tight as is free.
func (s *subjectState) removed(seq, size uint64) {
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
}
