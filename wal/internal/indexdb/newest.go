package indexdb

import "holdfast/wal/internal/layout"

// spotBytes is too much for one bad spot of a disk to destroy it all, unless it is a single entry.
const spotBytes = 64 << 10

// beyondOneSpot reports whether one bad spot is no explanation for the loss of some entries.
func beyondOneSpot(entries int, bytes int64) bool { return entries > 1 && bytes >= spotBytes }

// LargeEntries has the last large entries that a walk has met.
type LargeEntries struct {
	ring  [128]layout.Entry // so many have spotBytes, even if they are small entries in kept frames
	count int
}

// next returns the memory for the next entry.
func (l *LargeEntries) next() *layout.Entry {
	l.count++
	return l.Last()
}

// Last returns the large entry with the highest index, or nil.
func (l *LargeEntries) Last() *layout.Entry {
	if l.count == 0 {
		return nil
	}
	return &l.ring[(l.count-1)%len(l.ring)]
}

// Newest returns the fewest last entries that one bad spot would not destroy, or none if there are too
// few. The highest index comes first.
func (l *LargeEntries) Newest() (newest []*layout.Entry) {
	bytes := int64(0)
	for back := 1; back <= min(l.count, len(l.ring)); back++ {
		e := &l.ring[(l.count-back)%len(l.ring)]
		newest, bytes = append(newest, e), bytes+int64(e.Size)
		if beyondOneSpot(len(newest), bytes) {
			return newest
		}
	}
	return nil
}

// newestPacks has the last packs that a walk has met.
type newestPacks struct {
	packs   []*layout.Pack
	entries int
	bytes   int64
	spare   *layout.Pack // memory for the next record; may be nil
}

// Newest returns the fewest last packs that one bad spot would not destroy, or none if there are too few.
func (n *newestPacks) Newest() []*layout.Pack {
	if !beyondOneSpot(n.entries, n.bytes) {
		return nil
	}
	return n.packs
}

func (n *newestPacks) add(p *layout.Pack, stored int64) {
	n.packs, n.spare = append(n.packs, p), nil
	n.entries, n.bytes = n.entries+remaining(p), n.bytes+stored
	for {
		oldest := n.packs[0]
		oldestBytes, _ := oldest.Bytes()
		entries, bytes := n.entries-remaining(oldest), n.bytes-oldestBytes
		if !beyondOneSpot(entries, bytes) {
			return
		}
		*n = newestPacks{packs: n.packs[1:], entries: entries, bytes: bytes, spare: oldest}
	}
}

func remaining(p *layout.Pack) (entries int) {
	for range p.Remaining {
		entries++
	}
	return entries
}
