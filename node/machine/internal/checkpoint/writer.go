package checkpoint

import (
	"bytes"
	"encoding/binary"
	"slices"

	"holdfast/protocol"
)

// maxRepacks bounds the blocks that one checkpoint repacks, to about four milliseconds of work.
const maxRepacks = 128

// Writer collects the pairs of the checkpoint that is being captured, and the keys that the next
// checkpoint must delete.
type Writer struct {
	round     uint64
	partBytes int
	deletes   [][]byte  // for the next checkpoint
	current   *Captured // nil between checkpoints
	repacks   int       // blocks that the current checkpoint may still repack

	level        int // zero: protocol.BaseLevel
	levelUnsaved bool
}

// NewWriter returns a Writer whose PutParts writes at most partBytes into one value.
func NewWriter(partBytes int) *Writer { return &Writer{round: 1, partBytes: partBytes} }

// Begin begins a checkpoint, and calls putSmall to encode the values that are not captured in
// steps. The checkpoint deletes the keys that were deleted until putSmall returned.
func (w *Writer) Begin(putSmall func()) {
	if w.current != nil {
		panic("machine: a checkpoint is in progress")
	}
	w.current, w.repacks = &Captured{}, maxRepacks
	w.round++
	putSmall()
	w.saveLevel()
	w.current.deletes, w.deletes = w.deletes, nil
}

// Finish ends the current checkpoint and returns it.
func (w *Writer) Finish() *Captured {
	done := w.current
	w.current = nil
	return done
}

// Object returns the handle for the keys of one stream, consumer, account or chunk of the log.
func (w *Writer) Object(id uint64) Object { return Object{w, id} }

// Object writes and deletes the keys of one incarnation. The Put methods may be called only during
// a checkpoint, and they append to the body that they are given.
type Object struct {
	writer *Writer
	id     uint64
}

// Round returns the number of the next checkpoint. The first has number 1.
func (o Object) Round() uint64 { return o.writer.round }

// Capturing reports whether a checkpoint is in progress.
func (o Object) Capturing() bool { return o.writer.current != nil }

// TakeRepack reports whether the current checkpoint may repack one more block, and counts it.
func (o Object) TakeRepack() bool {
	if o.writer.repacks == 0 {
		return false
	}
	o.writer.repacks--
	return true
}

// StopRepacks forbids further repacking in the current checkpoint.
func (o Object) StopRepacks() { o.writer.repacks = 0 }

// Put writes the object's value of a kind.
func (o Object) Put(kind byte, body []byte) { o.put(o.key(kind), body) }

// PutPage writes a numbered page.
func (o Object) PutPage(kind byte, number uint64, body []byte) { o.put(o.pageKey(kind, number), body) }

// PutParts writes a state of any size as one value and continuation pages of bounded size. It
// returns the number of continuation pages. Before is the number that the previous call returned.
func (o Object) PutParts(kind byte, state []byte, before int) (parts int) {
	key := o.key(kind)
	for part := range slices.Chunk(state, o.writer.partBytes) {
		o.put(key, slices.Clone(part)) // put appends to the body
		parts++
		key = o.pageKey(kind, uint64(parts))
	}
	parts--
	o.deleteParts(kind, parts, before)
	return parts
}

// Delete makes the next checkpoint delete the object's value of a kind.
func (o Object) Delete(kind byte) { o.writer.deletes = append(o.writer.deletes, o.key(kind)) }

// DeletePage makes the next checkpoint delete a page.
func (o Object) DeletePage(kind byte, number uint64) {
	o.writer.deletes = append(o.writer.deletes, o.pageKey(kind, number))
}

// DeleteParts makes the next checkpoint delete a state that PutParts wrote.
func (o Object) DeleteParts(kind byte, parts int) {
	o.Delete(kind)
	o.deleteParts(kind, 0, parts)
}

func (o Object) deleteParts(kind byte, keep, before int) {
	for part := keep + 1; part <= before; part++ {
		o.DeletePage(kind, uint64(part))
	}
}

func (o Object) put(key, body []byte) {
	c := o.writer.current
	c.puts = append(c.puts, protocol.Pair{Key: key, Value: appendTrailer(key, body, o.writer.version())})
}

func (o Object) key(kind byte) []byte { return binary.BigEndian.AppendUint64([]byte{kind}, o.id) }

func (o Object) pageKey(kind byte, number uint64) []byte {
	return binary.BigEndian.AppendUint64(o.key(kind), number)
}

// Captured is a complete checkpoint. The machine neither changes nor uses it any more.
type Captured struct {
	puts    []protocol.Pair
	deletes [][]byte
}

// Pairs returns the pairs to put and the keys to delete. Both are sorted by key, and no key is in
// both. Pairs may be called once, from any goroutine.
func (c *Captured) Pairs() (puts []protocol.Pair, deletes [][]byte) {
	slices.SortFunc(c.puts, func(a, b protocol.Pair) int { return bytes.Compare(a.Key, b.Key) })
	slices.SortFunc(c.deletes, bytes.Compare)
	deletes = slices.DeleteFunc(c.deletes, func(key []byte) bool { // the key was deleted and then written again
		_, again := slices.BinarySearchFunc(c.puts, key, func(p protocol.Pair, key []byte) int { return bytes.Compare(p.Key, key) })
		return again
	})
	return c.puts, deletes
}
