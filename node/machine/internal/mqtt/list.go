package mqtt

import (
	"math"
	"slices"
	"sort"

	"holdfast/internal/heap"
	"holdfast/internal/mqtt/topictree"
	"holdfast/node/machine/internal/command"
)

// blockEntries bounds what a checkpoint writes for one changed entry, and what the removal of one entry moves.
const blockEntries = 256

// Estimates of RAM in bytes. They decide when queues lose messages, so they belong to the meaning of the log.
const (
	entryMemory   = 12 // with its readers
	blockMemory   = 160
	trackMemory   = 480 // with its list, and its nodes in the tree
	spanMemory    = 208
	indexMemory   = 12  // a message in the index of the queue stream
	subjectMemory = 128 // a subject there, without its text
)

// tally counts messages, and their bytes in the queue stream.
type tally struct{ messages, bytes uint64 }

func (t tally) plus(more tally) tally { return tally{t.messages + more.messages, t.bytes + more.bytes} }
func (t tally) minus(less tally) tally {
	return tally{t.messages - less.messages, t.bytes - less.bytes}
}

// list has the waiting messages of one filter, for any number of queues. Each message has an order, which rises with the log
// and is the same in all lists of the account. An entry stays while a span covers it, and the list while it has a span.
type list struct {
	registry *Registry
	id       uint64
	pattern  string
	key      listKey // while it has followers
	tracks   []*track

	spans     []*span
	followers heap.Heap[*follower] // the open spans
	added     tally                // only its differences count
	gone      []goneEntries        // see Accounts.Settle
	takes     bool                 // the message being published
}

// track has the entries of a list whose messages are in one stream. So their sequences rise with their orders, and a
// binary search finds an entry by either.
type track struct {
	list   *list
	stream command.Incarnation
	of     *tracksOfStream
	blocks []*block // none is empty
}

// block is a part of a track, and a page of the checkpoint.
type block struct {
	saved
	track      *track
	order, seq uint64 // from which its entries count
	entries    []entry
	bytes      uint64
	// The spans that cover an entry are common plus its own readers. So a span passes a whole block in one step.
	common  int32
	readers []int32 // by entry; nil while all are 0, as in most blocks
	fewest  int32   // at most the readers of any entry
}

type entry struct {
	order, seq uint16
	bits       uint32 // the bytes, and below them the published flags
}

const publishedBits = 3

func (p published) bits() uint32 { return uint32(p.qos) | uint32(bitIf(p.retain, 4)) }

func (e entry) published() published { return published{qos: byte(e.bits & 3), retain: e.bits&4 != 0} }
func (e entry) bytes() uint64        { return uint64(e.bits >> publishedBits) }

func (b *block) orderAt(i int) uint64 { return b.order + uint64(b.entries[i].order) }
func (b *block) seqAt(i int) uint64   { return b.seq + uint64(b.entries[i].seq) }

// search returns the index of the first entry with at least that order.
func (b *block) search(order uint64) int {
	switch {
	case order <= b.orderAt(0):
		return 0
	case order > b.orderAt(len(b.entries)-1):
		return len(b.entries)
	}
	return sort.Search(len(b.entries), func(i int) bool { return b.orderAt(i) >= order })
}

// from returns the blocks that have an entry with at least that order.
func (t *track) from(order uint64) []*block {
	reaches := func(i int) bool { return t.blocks[i].orderAt(len(t.blocks[i].entries)-1) >= order }
	if reaches(0) {
		return t.blocks
	}
	return t.blocks[sort.Search(len(t.blocks), reaches):]
}

// find returns the entry of a sequence, or nil for the block.
func (t *track) find(seq uint64) (*block, int) {
	behind := sort.Search(len(t.blocks), func(i int) bool { return t.blocks[i].seq > seq })
	if behind == 0 {
		return nil, 0
	}
	b := t.blocks[behind-1]
	at := sort.Search(len(b.entries), func(i int) bool { return b.seqAt(i) >= seq })
	if at == len(b.entries) || b.seqAt(at) != seq {
		return nil, 0
	}
	return b, at
}

// first returns the first entry with at least that order, or nil for the block.
func (l *list) first(order uint64) (found *block, at int) {
	for _, t := range l.tracks {
		blocks := t.from(order)
		if len(blocks) == 0 {
			continue
		}
		if i := blocks[0].search(order); found == nil || blocks[0].orderAt(i) < found.orderAt(at) {
			found, at = blocks[0], i
		}
	}
	return found, at
}

// eachPart visits the entries whose order is at least from and below to, as ranges of indexes.
func (l *list) eachPart(from, to uint64, visit func(b *block, begin, end int)) {
	for _, t := range l.tracks {
		for _, b := range t.from(from) {
			begin, end := b.search(from), b.search(to)
			if begin >= end {
				break
			}
			visit(b, begin, end)
		}
	}
}

func (l *list) count(from, to uint64) (messages uint64) {
	l.eachPart(from, to, func(_ *block, begin, end int) { messages += uint64(end - begin) })
	return messages
}

// cover changes the number of spans that cover a range of entries, and returns their tally.
func (b *block) cover(begin, end int, change int32) tally {
	covered := tally{messages: uint64(end - begin)}
	if end-begin == len(b.entries) {
		b.common += change
		covered.bytes = b.bytes
		return covered
	}
	if b.readers == nil {
		b.readers = make([]int32, len(b.entries))
	}
	for i := begin; i < end; i++ {
		b.readers[i] += change
		b.fewest = min(b.fewest, b.readers[i])
		covered.bytes += b.entries[i].bytes()
	}
	return covered
}

// release takes a span off a range of orders, and frees what nobody else waits for.
func (l *list) release(from, to uint64) (released tally) {
	r := l.registry
	var fewSeqs [8]uint64
	unlisted := fewSeqs[:0]
	hasEmptied := false
	l.eachPart(from, to, func(b *block, begin, end int) {
		part := b.cover(begin, end, -1)
		released = released.plus(part)
		if b.common+b.fewest > 0 || (b.readers == nil && b.common > 0) {
			return
		}
		kept := begin
		for i := begin; i < end; i++ {
			if b.readers != nil && b.common+b.readers[i] > 0 {
				b.readers[kept] = b.readers[i]
				b.entries[kept] = b.entries[i]
				kept++
			} else if b.track.stream == r.QueueStream {
				b.bytes -= b.entries[i].bytes()
				b.track.of.counts.add(b.seqAt(i), -1)
				if r.leavesToSweep {
					r.sweep.include(b.seqAt(i))
				} else {
					unlisted = append(unlisted, b.seqAt(i))
				}
			}
		}
		b.fewest = 1 - b.common
		b.delete(kept, end)
		hasEmptied = hasEmptied || len(b.entries) == 0
	})
	if hasEmptied {
		l.prune()
	}
	for _, seq := range unlisted {
		r.all.removeIfUnneeded(Place{r.QueueStream, seq})
	}
	return released
}

// delete removes entries. The caller subtracts their bytes, and prunes the list if none is left.
func (b *block) delete(begin, end int) {
	if begin == end {
		return
	}
	r := b.track.list.registry
	b.entries = cutOut(b.entries, begin, end)
	if b.readers != nil {
		b.readers = cutOut(b.readers, begin, end)
	}
	r.chargeLists(-int64(end-begin) * entryMemory)
	r.all.touch(b)
}

// cutOut is slices.Delete, but gives up most of an array that has become too large.
func cutOut[T any](all []T, begin, end int) []T {
	all = slices.Delete(all, begin, end)
	if len(all) <= cap(all)/4 {
		return append([]T(nil), all...)
	}
	return all
}

// prune drops the empty blocks and tracks.
func (l *list) prune() {
	r := l.registry
	for _, t := range l.tracks {
		kept := t.blocks[:0]
		for _, b := range t.blocks {
			if len(b.entries) > 0 {
				kept = append(kept, b)
			} else {
				r.chargeLists(-blockMemory)
				b.forget()
			}
		}
		clear(t.blocks[len(kept):])
		t.blocks = kept
		if len(kept) == 0 {
			t.unregister()
		}
	}
	l.tracks = slices.DeleteFunc(l.tracks, func(t *track) bool { return len(t.blocks) == 0 })
}

// append gives a message with the Registry's next order to the followers.
func (l *list) append(at Place, bytes uint32, p published) {
	r, t := l.registry, l.trackOf(at.Stream)
	var b *block
	if len(t.blocks) > 0 {
		b = t.blocks[len(t.blocks)-1]
	}
	if b == nil || len(b.entries) == blockEntries || max(r.nextOrder-b.order, at.Seq-b.seq) > math.MaxUint16 {
		b = t.addBlock(r.takeID(), r.nextOrder, at.Seq)
	}
	b.add(entry{order: uint16(r.nextOrder - b.order), seq: uint16(at.Seq - b.seq), bits: bytes<<publishedBits | p.bits()})
	if more := int32(len(l.followers)) - b.common; more != 0 {
		b.cover(len(b.entries)-1, len(b.entries), more)
	}
	l.added = l.added.plus(tally{1, uint64(bytes)})
	r.spanned += uint64(len(l.followers))
}

func (b *block) add(e entry) {
	r := b.track.list.registry
	b.entries = append(b.entries, e)
	b.bytes += e.bytes()
	r.all.steps++
	if b.readers != nil {
		b.readers = append(b.readers, 0)
	}
	b.fewest = min(b.fewest, 0)
	r.chargeLists(entryMemory)
	r.all.touch(b)
}

func (t *track) addBlock(id, order, seq uint64) *block {
	b := &block{saved: saved{serial: id}, track: t, order: order, seq: seq}
	t.blocks = append(t.blocks, b)
	t.list.registry.chargeLists(blockMemory)
	return b
}

// takeID numbers a list or a block.
func (r *Registry) takeID() uint64 {
	r.lastID++
	r.all.touch(r)
	return r.lastID
}

func (r *Registry) chargeLists(bytes int64) {
	r.listMemory += bytes
	*r.all.memory += bytes
}

// tracksOfStream finds the entries of a stored message by its subject. So a waiting message needs no record of its own.
type tracksOfStream struct {
	byPattern topictree.Tree[[]*track]
	all       map[*track]bool
	counts    *listCounts // nil while a search is cheap
}

// trackOf may add a track, to which the caller must add an entry.
func (l *list) trackOf(stream command.Incarnation) *track {
	for _, t := range l.tracks {
		if t.stream == stream {
			return t
		}
	}
	t, all := &track{list: l, stream: stream}, l.registry.all
	l.tracks = append(l.tracks, t)
	if all.tracks[stream] == nil {
		all.tracks[stream] = &tracksOfStream{all: map[*track]bool{}}
	}
	t.of = all.tracks[stream]
	t.of.all[t] = true
	namesakes, _ := t.of.byPattern.Put(l.pattern)
	*namesakes = append(*namesakes, t)
	l.registry.chargeLists(t.memory())
	return t
}

func (t *track) memory() int64 { return int64(trackMemory + 2*len(t.list.pattern)) }

func (t *track) unregister() {
	r, of := t.list.registry, t.of
	delete(of.all, t)
	namesakes := of.byPattern.Get(t.list.pattern)
	*namesakes = without(*namesakes, t)
	if len(*namesakes) == 0 {
		of.byPattern.Delete(t.list.pattern)
	}
	if of.namesakes() == 0 {
		of.counts = nil
	}
	if len(of.all) == 0 {
		delete(r.all.tracks, t.stream)
	}
	r.chargeLists(-t.memory())
}

// without removes an element that occurs at most once.
func without[T comparable](all []T, one T) []T {
	if at := slices.Index(all, one); at >= 0 {
		return slices.Delete(all, at, at+1)
	}
	return all
}

// entryAt names an entry until its block changes.
type entryAt struct {
	block *block
	index int
}

// findEntries returns the entries that a message has in any list. The result is valid until the next call.
func (all *Accounts) findEntries(of *tracksOfStream, seq uint64, subject string) []entryAt {
	all.foundEntries = emptied(all.foundEntries)
	all.matchedTracks = of.byPattern.Match(all.matchedTracks[:0], subject)
	for _, tracks := range all.matchedTracks {
		all.steps += len(*tracks)
		for _, t := range *tracks {
			if b, i := t.find(seq); b != nil {
				all.foundEntries = append(all.foundEntries, entryAt{b, i})
			}
		}
	}
	return all.foundEntries
}

// subjectAt returns the subject of a message that its stream has.
func (all *Accounts) subjectAt(at Place) string {
	messages := all.streams.Messages(at.Stream)
	id, _ := messages.Index().SubjectOf(at.Seq)
	return messages.Subjects().Name(id)
}
