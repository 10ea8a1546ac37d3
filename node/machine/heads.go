package machine

import (
	"iter"
	"slices"
	"strings"
)

// subjectHeads finds the subjects of a stream by their first tokens. A filter covers none
// but those that begin as it does before its first wildcard: with its head. So it costs what
// has that head, not a look at every subject. It is made when a large stream is asked
// for such a filter, which takes about as long as two such looks, and goes when nobody
// asks any more.
//
// It is derived from the subjects, and no answer depends on whether it is there.
type subjectHeads struct {
	tokens int                 // of a head
	first  map[string]uint32   // one subject of each head
	beside []subjectNeighbours // by ID: those of the same head, in a ring
	idle   int                 // seconds since it was asked last
}

type subjectNeighbours struct{ previous, next uint32 }

const (
	// scannedSubjects is how many subjects are looked at one by one.
	scannedSubjects = 256
	// maxHeadTokens is the most tokens that count of the beginning of a filter.
	maxHeadTokens = 8
	// headsIdle is after how many seconds nobody asks any more.
	headsIdle = 15 * 60
)

// ForgetHeads lets go of what no filter needs any more. It is to be called once a second.
func (m *Machine) ForgetHeads() {
	m.headed = slices.DeleteFunc(m.headed, func(s *Stream) bool {
		t := &s.subjects
		t.heads = slices.DeleteFunc(t.heads, func(h *subjectHeads) bool {
			h.idle++
			return h.idle > headsIdle
		})
		return len(t.heads) == 0 || s.deleted
	})
	if !m.headsFit(0) {
		for _, s := range m.headed {
			s.subjects.heads = slices.Delete(s.subjects.heads, 1, len(s.subjects.heads))
		}
	}
}

// usesHeads reports whether the subjects with a head are found by subjectHeads. Near the
// memory limit a stream gets one such table, and looks at all subjects for other heads.
func usesHeads(s *Stream, head string) bool {
	t, tokens := &s.subjects, min(strings.Count(head, "."), maxHeadTokens)
	if head == "" || len(t.list) <= scannedSubjects {
		return false
	}
	return len(t.heads) == 0 || slices.ContainsFunc(t.heads, func(h *subjectHeads) bool { return h.tokens == tokens }) ||
		s.machine.headsFit(int64(len(t.list))*(headBytes+8))
}

// headed returns the IDs of the subjects with a head, which has at least one token.
func (s *Stream) headed(head string) iter.Seq[uint32] {
	t, tokens := &s.subjects, strings.Count(head, ".")
	at := slices.IndexFunc(t.heads, func(h *subjectHeads) bool { return h.tokens == tokens })
	if at < 0 {
		at = len(t.heads)
		t.heads = append(t.heads, newSubjectHeads(t.list, tokens))
		if !slices.Contains(s.machine.headed, s) {
			s.machine.headed = append(s.machine.headed, s)
		}
	}
	h := t.heads[at]
	h.idle = 0
	return h.each(head)
}

func newSubjectHeads(list []subjectState, tokens int) *subjectHeads {
	h := &subjectHeads{tokens: tokens, first: make(map[string]uint32), beside: make([]subjectNeighbours, 0, len(list))}
	for id := range list {
		if list[id].count > 0 {
			h.add(list[id].name, uint32(id))
		}
	}
	return h
}

func (h *subjectHeads) add(name string, id uint32) {
	if more := int(id) + 1 - len(h.beside); more > 0 {
		h.beside = append(h.beside, make([]subjectNeighbours, more)...)
	}
	head := headOf(name, h.tokens)
	if head == "" {
		return
	}
	next, known := h.first[head]
	if !known {
		h.first[head], h.beside[id] = id, subjectNeighbours{id, id}
		return
	}
	previous := h.beside[next].previous
	h.beside[id] = subjectNeighbours{previous, next}
	h.beside[previous].next, h.beside[next].previous = id, id
}

func (h *subjectHeads) remove(name string, id uint32) {
	head := headOf(name, h.tokens)
	if head == "" {
		return
	}
	switch beside := h.beside[id]; {
	case beside.next == id:
		delete(h.first, head)
	default:
		h.first[head] = beside.next
		h.beside[beside.previous].next, h.beside[beside.next].previous = beside.next, beside.previous
	}
}

func (h *subjectHeads) each(head string) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		first, more := h.first[head]
		for id := first; more && yield(id); more = id != first {
			id = h.beside[id].next
		}
	}
}

// eachCovered calls visit with the subjects that a filter with wildcards covers, and returns
// how many it looks at: all with the filter's head, which depends on nothing but the log. If
// these are more than most, it gives up.
func (s *Stream) eachCovered(filter string, most int, visit func(id uint32)) (looked int) {
	t, head := &s.subjects, literalHead(filter)
	if strings.Count(head, ".") > maxHeadTokens {
		head = headOf(head, maxHeadTokens)
	}
	all := filter[len(head):] == anyTail
	look := func(id uint32) bool {
		if looked++; looked > most {
			return false
		}
		if sub := &t.list[id]; sub.count > 0 && (all || covers(filter, sub.name)) {
			visit(id)
		}
		return true
	}
	if usesHeads(s, head) {
		s.headed(head)(look)
		return looked
	}
	for id := range t.list { // without a head, IDs that are free count as well
		if strings.HasPrefix(t.list[id].name, head) && !look(uint32(id)) {
			break
		}
	}
	return looked
}

// headOf is the beginning of a subject with so many tokens and the dots behind them; empty
// if it is shorter.
func headOf(subject string, tokens int) string {
	end := 0
	for range tokens {
		dot := strings.IndexByte(subject[end:], '.')
		if dot < 0 {
			return ""
		}
		end += dot + 1
	}
	return subject[:end]
}

// literalHead is what a filter says before its first token that is a wildcard, with the
// dot; all of it if there is none.
func literalHead(filter string) string {
	for at := 0; ; {
		token, _, more := strings.Cut(filter[at:], ".")
		if token == anyToken || token == anyTail {
			return filter[:at]
		}
		if !more {
			return filter
		}
		at += len(token) + 1
	}
}
