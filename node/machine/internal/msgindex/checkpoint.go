package msgindex

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/protocol"
)

// The work of a capture step, in units of about a microsecond.
const (
	aliveWork = 1  // encoding the liveness bitmap of a block
	pageWork  = 4  // writing the page of a sealed block
	packWork  = 48 // packing a block
)

// touch must be called before a block changes. If the current checkpoint still waits for the block,
// touch captures it first.
func (x *Index) touch(b *block) {
	if round := x.saved.Round(); b.listed != round {
		if x.waitsFor(b) {
			x.captureBlock(b)
		}
		b.listed = round
		x.changed = append(x.changed, b)
	}
}

// waitsFor reports whether the current checkpoint has yet to encode the block.
func (x *Index) waitsFor(b *block) bool { return b.listed != 0 && b.listed < x.saved.Round() }

// BeginCapture assigns the changed blocks to the checkpoint that has just begun.
func (x *Index) BeginCapture() { x.capturing, x.changed = x.changed, nil }

// Capture encodes blocks for the current checkpoint, and returns the remaining work. Blocks may be
// left if that is 0 or less. It also reports whether it repacked a block, which changes Memory.
func (x *Index) Capture(work int) (left int, repacked bool) {
	for ; len(x.capturing) > 0; x.capturing = x.capturing[1:] {
		if work <= 0 {
			return work, repacked
		}
		b := x.capturing[0]
		if !x.waitsFor(b) {
			continue
		}
		if b.live > 0 && b.sparse() && x.saved.TakeRepack() {
			x.repack(b, func(int, *Record) {})
			work, repacked = work-packWork, true
		}
		work -= x.captureBlock(b)
	}
	x.capturing = nil
	return work, repacked
}

// captureBlock encodes a block for the current checkpoint, and returns the work that it did. A block
// that was already empty when the checkpoint began is not part of it.
func (x *Index) captureBlock(b *block) (work int) {
	b.listed = 0
	if b.live == 0 {
		return aliveWork
	}
	if b.pageChanged {
		page := b.page
		if b.rows != nil {
			page = b.encodePage(b.rows, nil)
			work += packWork
		}
		x.saved.PutPage(checkpoint.KeyBlock, b.first, page)
		b.pageChanged, b.pageSaved = false, true
		work += pageWork
	}
	if b.live < b.count {
		x.saved.PutPage(checkpoint.KeyAlive, b.first, b.appendAlive(nil))
		b.aliveSaved = true
	}
	return work + aliveWork
}

func (b *block) appendAlive(dst []byte) []byte {
	for _, word := range b.alive {
		dst = binary.LittleEndian.AppendUint64(dst, word)
	}
	return dst
}

// deleteSaved deletes the pages of a dropped block from the checkpoint.
func (x *Index) deleteSaved(b *block) {
	if b.pageSaved {
		x.saved.DeletePage(checkpoint.KeyBlock, b.first)
	}
	if b.aliveSaved {
		x.saved.DeletePage(checkpoint.KeyAlive, b.first)
	}
}

// RestoreBlock decodes the page of a block, and keeps it. Blocks must come in ascending order.
func (x *Index) RestoreBlock(first uint64, page []byte) error {
	b := &block{pageSaved: true}
	x.blocks = append(x.blocks, b)
	return b.restore(first, page)
}

// restore loads a page, and checks the properties that later reads rely on.
func (b *block) restore(first uint64, page []byte) error {
	if err := b.load(page); err != nil {
		return err
	}
	bad := b.first != first || b.first == 0 || b.first > 1<<63
	for i := range b.rowCount() {
		bad = bad || !b.everyRun && b.cols[columnRun].get(b.page, i) >= uint64(b.runs)
	}
	if b.kept != nil {
		b.alive = b.kept.bits
	} else {
		for i := range b.count {
			b.alive[i>>6] |= 1 << (i & 63)
		}
	}
	b.live = b.rowCount()
	if bad {
		return fmt.Errorf("decode block: %w", protocol.ErrMalformed)
	}
	return nil
}

// RestoreAlive decodes the liveness bitmap of a restored block.
func (x *Index) RestoreAlive(first uint64, r *protocol.Reader) error {
	at, ok := slices.BinarySearchFunc(x.blocks, first, func(b *block, first uint64) int {
		return cmp.Compare(b.first, first)
	})
	if !ok {
		return fmt.Errorf("no block %d: %w", first, protocol.ErrMalformed)
	}
	b := x.blocks[at]
	live := 0
	for w := range b.alive {
		full := b.alive[w]
		b.alive[w] = r.Uint64() & full
		live += bits.OnesCount64(b.alive[w])
	}
	b.live, b.aliveSaved = live, true
	if live == 0 {
		r.Fail()
	}
	return r.Done("liveness")
}

// Consistent reports whether the restored blocks are disjoint and have no sequence above last.
func (x *Index) Consistent(last uint64) bool {
	end := uint64(0)
	for _, b := range x.blocks {
		if b.first < end || b.end() > last+1 {
			return false
		}
		end = b.end()
	}
	return true
}

// FinishRestore reopens the last block if it is not full, and estimates the RAM of all blocks.
func (x *Index) FinishRestore() {
	if n := len(x.blocks); n > 0 && x.blocks[n-1].count < x.size {
		x.blocks[n-1].reopen()
	}
	for _, b := range x.blocks {
		x.measure(b)
	}
}
