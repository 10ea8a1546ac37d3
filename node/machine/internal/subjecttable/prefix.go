package subjecttable

import (
	"iter"
	"slices"
	"strings"

	"holdfast/node/machine/internal/ram"
)

// prefixIndex groups the subjects of a stream by their first tokens. A filter covers only subjects
// that begin with its literal prefix, so a search need not inspect any others.
//
// A large table builds the index when it is first asked for such a filter, at the cost of about two
// scans, and drops it when it has been idle. No result depends on whether the index exists.
type prefixIndex struct {
	tokens int               // in a prefix
	first  map[string]uint32 // one subject for each prefix
	ring   []neighbours      // by ID: links the subjects with the same prefix
	idle   int               // seconds since the last use
}

type neighbours struct{ previous, next uint32 }

const (
	// ScannedSubjects is the size up to which a table is scanned instead of indexed.
	ScannedSubjects = 256
	// MaxPrefixTokens bounds the tokens of a prefix.
	MaxPrefixTokens = 8
	// PrefixIdleSeconds is the time after which an unused index is dropped.
	PrefixIdleSeconds = 15 * 60
)

// Memory is the RAM limit of the machine, as a PrefixCache sees it.
type Memory interface {
	// Fits reports whether the state and extra more bytes are within the limit.
	Fits(extra int64) bool
}

// PrefixCache bounds the lifetime and the RAM of the prefix indexes of all tables of a machine.
type PrefixCache struct {
	memory Memory
	tables []*Table // those with a prefix index
}

// NewPrefixCache returns a cache that keeps within the given limit.
func NewPrefixCache(memory Memory) *PrefixCache { return &PrefixCache{memory: memory} }

// Tick drops idle indexes. Above the memory limit it leaves each table only one index. The caller
// calls it once a second.
func (c *PrefixCache) Tick() {
	c.tables = slices.DeleteFunc(c.tables, func(t *Table) bool {
		t.prefixes = slices.DeleteFunc(t.prefixes, func(h *prefixIndex) bool {
			h.idle++
			return h.idle > PrefixIdleSeconds
		})
		return len(t.prefixes) == 0
	})
	if !c.fits(0) {
		for _, t := range c.tables {
			t.prefixes = slices.Delete(t.prefixes, 1, len(t.prefixes))
		}
	}
}

// fits reports whether the state, all prefix indexes and extra more bytes are within the limit.
func (c *PrefixCache) fits(extra int64) bool {
	for _, t := range c.tables {
		for _, h := range t.prefixes {
			extra += int64(len(h.first)*ram.PrefixBytes + 8*cap(h.ring))
		}
	}
	return c.memory.Fits(extra)
}

// usesPrefixIndex reports whether a search for the prefix goes through an index. Near the memory
// limit a table builds only one index, and scans for prefixes of other lengths.
func (t *Table) usesPrefixIndex(prefix string) bool {
	tokens := min(strings.Count(prefix, "."), MaxPrefixTokens)
	if prefix == "" || len(t.list) <= ScannedSubjects {
		return false
	}
	if strings.HasPrefix(t.common, prefix) && t.live > len(t.free) { // the index would yield most of the table
		return false
	}
	return len(t.prefixes) == 0 || slices.ContainsFunc(t.prefixes, func(h *prefixIndex) bool { return h.tokens == tokens }) ||
		t.cache.fits(int64(len(t.list))*(ram.PrefixBytes+8))
}

// withPrefix yields the IDs of the subjects with a prefix of at least one token.
func (t *Table) WithPrefix(prefix string) iter.Seq[uint32] {
	tokens := strings.Count(prefix, ".")
	at := slices.IndexFunc(t.prefixes, func(h *prefixIndex) bool { return h.tokens == tokens })
	if at < 0 {
		at = len(t.prefixes)
		t.prefixes = append(t.prefixes, newPrefixIndex(t.list, tokens))
		if !slices.Contains(t.cache.tables, t) {
			t.cache.tables = append(t.cache.tables, t)
		}
	}
	h := t.prefixes[at]
	h.idle = 0
	return h.each(prefix)
}

func newPrefixIndex(list []state, tokens int) *prefixIndex {
	h := &prefixIndex{tokens: tokens, first: make(map[string]uint32), ring: make([]neighbours, 0, len(list))}
	for id := range list {
		if list[id].count > 0 {
			h.add(list[id].name, uint32(id))
		}
	}
	return h
}

func (h *prefixIndex) add(name string, id uint32) {
	if more := int(id) + 1 - len(h.ring); more > 0 {
		h.ring = append(h.ring, make([]neighbours, more)...)
	}
	prefix := prefixOf(name, h.tokens)
	if prefix == "" {
		return
	}
	next, known := h.first[prefix]
	if !known {
		h.first[prefix], h.ring[id] = id, neighbours{id, id}
		return
	}
	previous := h.ring[next].previous
	h.ring[id] = neighbours{previous, next}
	h.ring[previous].next, h.ring[next].previous = id, id
}

func (h *prefixIndex) remove(name string, id uint32) {
	prefix := prefixOf(name, h.tokens)
	if prefix == "" {
		return
	}
	switch beside := h.ring[id]; {
	case beside.next == id:
		delete(h.first, prefix)
	default:
		h.first[prefix] = beside.next
		h.ring[beside.previous].next, h.ring[beside.next].previous = beside.next, beside.previous
	}
}

func (h *prefixIndex) each(prefix string) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		first, more := h.first[prefix]
		for id := first; more && yield(id); more = id != first {
			id = h.ring[id].next
		}
	}
}

// prefixOf returns the first tokens of a subject, each with its dot, or "" if the subject is shorter.
func prefixOf(subject string, tokens int) string {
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
