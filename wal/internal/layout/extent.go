package layout

import (
	"cmp"
	"encoding/binary"
	"slices"

	"holdfast/protocol"
)

// BlockBytes is the unit in which the segment file is written and allocated.
const BlockBytes = 4096

// maxOffset bounds the offsets of a decoded extent, so that sums of them do not overflow.
const maxOffset = 1 << 56

// Extent is a part of the segment file, in bytes. A list of extents stands for their bytes one
// after the other. A set is a list in ascending order whose extents do not touch.
type Extent struct{ From, To int64 }

// Len is the size of the extent.
func (e Extent) Len() int64 { return e.To - e.From }

// Blocks returns the whole blocks that the extent touches.
func (e Extent) Blocks() Extent { return Extent{e.From / BlockBytes * BlockBytes, RoundUp(e.To)} }

// RoundUp rounds a size up to whole blocks.
func RoundUp(size int64) int64 { return (size + BlockBytes - 1) / BlockBytes * BlockBytes }

// Length is the size of a list.
func Length(list []Extent) (bytes int64) {
	for _, e := range list {
		bytes += e.Len()
	}
	return bytes
}

// Extend appends an extent to a list, or lengthens the last extent if the new one continues it.
func Extend(list []Extent, e Extent) []Extent {
	if n := len(list); n > 0 && list[n-1].To == e.From {
		list[n-1].To = e.To
		return list
	}
	if e.Len() == 0 {
		return list
	}
	return append(list, e)
}

// Slice appends to dst the extents that hold the bytes from from up to to of a list.
func Slice(dst, list []Extent, from, to int64) []Extent {
	for _, e := range list {
		if to <= 0 {
			break
		}
		if from < e.Len() && from < to {
			dst = Extend(dst, Extent{e.From + max(from, 0), e.From + min(to, e.Len())})
		}
		from, to = from-e.Len(), to-e.Len()
	}
	return dst
}

// Sorted turns a list into a set, in place. It also reports whether two extents overlapped.
func Sorted(list []Extent) (set []Extent, overlap bool) {
	slices.SortFunc(list, func(a, b Extent) int { return cmp.Compare(a.From, b.From) })
	set = list[:0]
	for _, e := range list {
		if n := len(set); n > 0 && e.From < set[n-1].To {
			set[n-1].To, overlap = max(set[n-1].To, e.To), true
			continue
		}
		set = Extend(set, e)
	}
	return set, overlap
}

// Union returns the set of the bytes of two disjoint sets.
func Union(a, b []Extent) []Extent {
	set := make([]Extent, 0, len(a)+len(b))
	for len(a) > 0 || len(b) > 0 {
		if len(a) == 0 || len(b) > 0 && b[0].From < a[0].From {
			a, b = b, a
		}
		set, a = Extend(set, a[0]), a[1:]
	}
	return set
}

// Subtract returns the set of the bytes that the set a has and the set b has not.
func Subtract(a, b []Extent) []Extent {
	set := make([]Extent, 0, len(a))
	for _, e := range a {
		for ; len(b) > 0 && b[0].From < e.To; b = b[1:] {
			if b[0].From > e.From {
				set = append(set, Extent{e.From, b[0].From})
			}
			if e.From = max(e.From, b[0].To); e.From >= e.To {
				break // b[0] may reach into the next extent
			}
		}
		if e.From < e.To {
			set = append(set, e)
		}
	}
	return set
}

// appendExtents appends the number of extents, and the offset and length of each, as uvarints.
func appendExtents(dst []byte, list []Extent) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for _, e := range list {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(e.From)), uint64(e.Len()))
	}
	return dst
}

func readExtents(r *protocol.Reader, list []Extent) []Extent {
	count := r.Uvarint()
	for i := uint64(0); i < count && !r.Failed(); i++ {
		from, length := r.Uvarint(), r.Uvarint()
		if from < BlockBytes || from > maxOffset || length == 0 || length > maxOffset/count {
			r.Fail()
		}
		list = append(list, Extent{int64(from), int64(from + length)})
	}
	return list
}
