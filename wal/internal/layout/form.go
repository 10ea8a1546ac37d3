package layout

import "slices"

// Packing says where the bytes of an entry are stored.
type Packing uint8

// The values of Packing. They are part of the snapshot format.
const (
	Unpacked   Packing = iota // under the entry's own keys
	Packed                    // in a pack
	Compressed                // in a pack that is compressed as far as that saves space
)

// Form is how one store keeps an entry. It is no part of the log, so members may differ in it.
type Form struct {
	Packing Packing
	// Holes are the parts of the entry's plaintext that the store lacks, as a set.
	Holes []Span
}

// Span is a range of plaintext bytes. A set of spans ascends, and its spans do not touch.
type Span struct{ From, To uint32 }

// Len is the size of the span.
func (s Span) Len() uint32 { return s.To - s.From }

// Cut returns the bytes that two spans share, and false if there are none.
func (s Span) Cut(other Span) (Span, bool) {
	both := Span{max(s.From, other.From), min(s.To, other.To)}
	return both, both.From < both.To
}

// Overlaps reports whether a set has any of the span's bytes.
func (s Span) Overlaps(set []Span) bool {
	return slices.ContainsFunc(set, func(other Span) bool {
		_, ok := s.Cut(other)
		return ok
	})
}

// AddSpan returns a new set that also has the bytes of a span.
func AddSpan(set []Span, s Span) (sum []Span) {
	for ; len(set) > 0 && set[0].From <= s.To; set = set[1:] {
		if set[0].To < s.From {
			sum = append(sum, set[0])
		} else {
			s = Span{min(s.From, set[0].From), max(s.To, set[0].To)}
		}
	}
	return append(append(sum, s), set...)
}

// Without returns the set of the span's bytes that a set does not have.
func (s Span) Without(set []Span) (rest []Span) {
	for _, other := range set {
		if both, ok := s.Cut(other); ok {
			if both.From > s.From {
				rest = append(rest, Span{s.From, both.From})
			}
			s.From = both.To
		}
	}
	if s.From < s.To {
		rest = append(rest, s)
	}
	return rest
}
