package wildcard

import (
	"iter"
	"slices"
	"strings"

	"holdfast/node/machine/internal/ram"
)

// Index maps patterns to lists of values, and finds the patterns that cover a subject. The zero
// value is empty.
//
// Patterns have the same shape if they have the same number of tokens and the same wildcards at the
// same positions. At most one pattern of a shape covers a subject, and it can be computed from the
// subject. A search therefore costs one map lookup for each shape, and there are few shapes. The
// index needs no more memory than its patterns.
type Index[T any] struct {
	shapes   shapes
	patterns map[string][]T
}

// Get returns the values of a pattern.
func (x *Index[T]) Get(pattern string) []T { return x.patterns[pattern] }

// Set adds a pattern, or replaces its values.
func (x *Index[T]) Set(pattern string, values []T) {
	if _, known := x.patterns[pattern]; !known {
		x.shapes.count(pattern, 1)
	}
	ram.SetIn(&x.patterns, pattern, values)
}

// Delete removes a pattern, if the index has it.
func (x *Index[T]) Delete(pattern string) {
	if _, known := x.patterns[pattern]; known {
		delete(x.patterns, pattern)
		x.shapes.count(pattern, -1)
	}
}

// Len returns the number of patterns.
func (x *Index[T]) Len() int { return len(x.patterns) }

// Admits reports whether the index stays within MaxShapeTokens if the patterns are added.
func (x *Index[T]) Admits(patterns []string) bool { return x.shapes.admits(patterns) }

// MaxCovering returns an upper bound for the number of values that Covering yields for one subject.
func (x *Index[T]) MaxCovering() int {
	longest := 0
	for _, values := range x.patterns {
		longest = max(longest, len(values))
	}
	return longest * len(x.shapes)
}

// Covers reports whether a pattern of the index covers the subject.
func (x *Index[T]) Covers(subject string) bool {
	for range x.Covering(subject) {
		return true
	}
	return false
}

// Covering yields the values of each pattern that covers the subject.
func (x *Index[T]) Covering(subject string) iter.Seq[[]T] {
	return func(yield func([]T) bool) { x.eachCovering(subject, yield) }
}

func (x *Index[T]) eachCovering(subject string, yield func([]T) bool) {
	var buffer [128]byte
	for i := range x.shapes {
		pattern, fits := appendPattern(buffer[:0], x.shapes[i].wildcards, subject)
		if !fits {
			continue
		}
		if values, ok := x.patterns[string(pattern)]; ok && !yield(values) {
			return
		}
	}
}

// MayOverlap yields the values of each pattern that overlaps a filter, and perhaps others, in no order and perhaps
// twice. It reads all patterns only if the filter has a wildcard where some pattern has a literal token.
func (x *Index[T]) MayOverlap(filter string) iter.Seq[[]T] {
	return func(yield func([]T) bool) {
		if !slices.ContainsFunc(x.shapes, func(s shape) bool { return s.fitsMany(filter) }) {
			x.eachCovering(filter, yield)
			return
		}
		prefix := LiteralPrefix(filter)
		for pattern, values := range x.patterns {
			own := LiteralPrefix(pattern)
			shared := min(len(own), len(prefix))
			if own[:shared] == prefix[:shared] && !yield(values) {
				return
			}
		}
	}
}

// MaxShapeTokens bounds the total tokens of all shapes in one Router or Index: the subjects of an
// account's streams, or the filters of a stream's consumers. It is part of the meaning of an entry.
const MaxShapeTokens = 300

// shapes lists the distinct shapes of a set of patterns.
type shapes []shape

type shape struct {
	wildcards string // a pattern whose literal tokens are blanked
	patterns  int    // the number of patterns with this shape
}

// fitsMany reports whether a pattern of the shape may overlap the filter without covering it.
func (s shape) fitsMany(filter string) (many bool) {
	for wildcards := s.wildcards; ; {
		wildcard, shapeRest, shapeMore := strings.Cut(wildcards, ".")
		token, rest, more := strings.Cut(filter, ".")
		many = many || (token == AnyToken && wildcard == "")
		switch {
		case wildcard == AnyTail:
			return many
		case token == AnyTail && !more:
			return true
		case !more || !shapeMore:
			return many && more == shapeMore
		}
		wildcards, filter = shapeRest, rest
	}
}

// count adds more, which may be negative, to the count of the pattern's shape.
func (x *shapes) count(pattern string, more int) {
	wildcards := shapeOf(pattern)
	at := slices.IndexFunc(*x, func(s shape) bool { return s.wildcards == wildcards })
	if at < 0 {
		at = len(*x)
		*x = append(*x, shape{wildcards: wildcards})
	}
	if (*x)[at].patterns += more; (*x)[at].patterns == 0 {
		*x = slices.Delete(*x, at, at+1)
	}
}

// admits reports whether the shapes stay within MaxShapeTokens if the patterns are added.
func (x shapes) admits(patterns []string) bool {
	all, tokens := slices.Clone(x), 0
	for i := range x {
		tokens += countTokens(x[i].wildcards)
	}
	for _, pattern := range patterns {
		before := len(all)
		if all.count(pattern, 1); len(all) == before {
			continue
		}
		if tokens += countTokens(pattern); tokens > MaxShapeTokens {
			return false
		}
	}
	return true
}

func countTokens(subject string) int { return strings.Count(subject, ".") + 1 }

// shapeOf blanks the literal tokens of a pattern.
func shapeOf(pattern string) string {
	tokens := strings.Split(pattern, ".")
	for i, token := range tokens {
		if token != AnyToken && (token != AnyTail || i < len(tokens)-1) {
			tokens[i] = ""
		}
	}
	return strings.Join(tokens, ".")
}

// appendPattern appends the only pattern of a shape that can cover the subject, if one exists.
func appendPattern(to []byte, shape, subject string) (pattern []byte, fits bool) {
	for {
		wildcard, shapeRest, shapeMore := strings.Cut(shape, ".")
		token, rest, more := strings.Cut(subject, ".")
		if wildcard == AnyTail {
			return append(to, AnyTail...), true
		}
		if shapeMore != more || token == AnyTail && !more {
			return to, false
		}
		if wildcard == AnyToken {
			token = AnyToken
		}
		to = append(to, token...)
		if !more {
			return to, true
		}
		to, shape, subject = append(to, '.'), shapeRest, rest
	}
}
