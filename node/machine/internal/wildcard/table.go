package wildcard

import (
	"math"
	"math/bits"
	"slices"
	"strings"
)

// Relation is a relation of a subject to another subject. Both may have wildcards.
type Relation int

const (
	Covered     Relation = iota // the other subject covers the subject
	Overlapping                 // a literal subject can match both
)

// Related returns, for each subject of a list, the index of the first other subject to which it has
// the relation, or -1.
func Related(subjects []string, kind Relation) []int {
	table, others := NewTable(subjects), make([]int, len(subjects))
	for i, subject := range subjects {
		others[i] = table.find(subject, kind, i)
	}
	return others
}

// Table compares a subject with a whole list of subjects at once. It reads the subject token by
// token, and keeps a bitmap of the list's subjects that still fit. Each token therefore costs a few
// machine words, whatever the list contains.
type Table struct {
	columns []*tokenColumn // by token position
	fits    marks          // the list's subjects that fit the tokens read so far
	found   marks          // the list's subjects to which the subject has the relation
}

// NewTable returns the Table of a list of subjects.
func NewTable(subjects []string) *Table {
	t := &Table{fits: newMarks(len(subjects)), found: newMarks(len(subjects))}
	tokens, open := make([][]string, len(subjects)), make([]int, len(subjects))
	for i, subject := range subjects {
		tokens[i], open[i] = strings.SplitAfter(subject, "."), i
	}
	for place := 0; len(open) > 0; place++ {
		t.columns = append(t.columns, readColumn(tokens, open, place))
		open = slices.DeleteFunc(open, func(i int) bool { return place == len(tokens[i])-1 })
	}
	return t
}

// Has reports whether the subject has the relation to a subject of the list.
func (t *Table) Has(subject string, kind Relation) bool { return t.find(subject, kind, -1) >= 0 }

// find returns the index of the first subject of the list to which subject has the relation, or -1.
// It ignores the index self, so that a subject of the list is not related to itself.
func (t *Table) find(subject string, kind Relation, self int) int {
	clear(t.found)
	for at := range t.fits {
		t.fits[at] = math.MaxUint64
	}
	if self >= 0 {
		t.fits[self/64] &^= 1 << (self % 64)
	}
	for _, column := range t.columns {
		token, end := subject, strings.IndexByte(subject, '.')+1
		if end > 0 {
			token = subject[:end]
		}
		some, others := column.fitting(token, kind)
		left := uint64(0)
		for at, fit := range t.fits {
			t.found[at] |= fit & column.tails[at]
			fit &= some[at] | others[at]
			if t.fits[at] = fit; end == 0 {
				t.found[at] |= fit
			}
			left |= fit
		}
		if left == 0 || end == 0 {
			break
		}
		subject = subject[end:]
	}
	return t.found.first()
}

// marks has a bit for each subject of a list.
type marks []uint64

func newMarks(subjects int) marks { return make(marks, (subjects+63)/64) }

func (m marks) set(i int) { m[i/64] |= 1 << (i % 64) }

// first returns the index of the first marked subject, or -1.
func (m marks) first() int {
	for at, word := range m {
		if word != 0 {
			return at*64 + bits.TrailingZeros64(word)
		}
	}
	return -1
}

// tokenColumn records which subjects of a list have which token at one position.
type tokenColumn struct {
	with        map[string]marks
	all, none   marks // the subjects with any token here, and the empty set
	tails       marks // the subjects that end in ">" here
	inner, last marks // the subjects with a non-empty token here that is not, or is, their last
}

func readColumn(tokens [][]string, open []int, place int) *tokenColumn {
	n := len(tokens)
	c := &tokenColumn{with: make(map[string]marks), all: newMarks(n), none: newMarks(n), inner: newMarks(n), last: newMarks(n)}
	for _, i := range open {
		token := tokens[i][place]
		if c.with[token] == nil {
			c.with[token] = newMarks(n)
		}
		c.with[token].set(i)
		c.all.set(i)
		switch {
		case token == "" || token == ".":
		case strings.HasSuffix(token, "."):
			c.inner.set(i)
		default:
			c.last.set(i)
		}
	}
	c.tails = c.having(AnyTail)
	return c
}

func (c *tokenColumn) having(token string) marks {
	if with := c.with[token]; with != nil {
		return with
	}
	return c.none
}

// fitting returns, as two sets, the subjects whose token at this position fits the given token. The
// caller handles the subjects that end in ">" here.
func (c *tokenColumn) fitting(token string, kind Relation) (some, others marks) {
	wildcard, same := AnyToken, c.last
	if strings.HasSuffix(token, ".") {
		wildcard, same = AnyToken+".", c.inner
	}
	switch {
	case kind == Overlapping && token == AnyTail:
		return c.all, c.none
	case kind == Overlapping && token == wildcard:
		return same, c.none
	case token == AnyTail, kind == Overlapping && (token == "" || token == "."): // which "*" does not fit
		return c.having(token), c.none
	}
	return c.having(token), c.having(wildcard)
}
