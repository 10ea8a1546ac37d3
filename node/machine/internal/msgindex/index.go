package msgindex

import (
	"iter"

	"holdfast/internal/heap"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/ram"
)

// Index finds the messages of a stream by sequence. Its blocks ascend and do not overlap. Sequences
// between two blocks have no live message. Only the last block may be open, and a block without
// live messages is dropped.
type Index struct {
	blocks []*block
	size   int // messages in a full block
	hint   int // block of the last lookup
	spare  *openRows
	packer *Packer

	// See ttl.go.
	ttls         heap.Heap[*block] // the blocks with expiring messages
	hasNever     bool              // a message with the TTL msgttl.Never was stored
	expiringFrom uint64            // with hasNever: MaxAge removes no message below this sequence

	// See checkpoint.go.
	saved     checkpoint.Object
	changed   []*block // for the next checkpoint
	capturing []*block // the current checkpoint has yet to encode these

	blockBytes int64 // estimated RAM of the blocks, without open rows
}

// New returns an empty index that saves its pages under a stream's keys.
func New(packer *Packer, saved checkpoint.Object) Index {
	return Index{size: packer.size, packer: packer, saved: saved}
}

// Append adds a message with a sequence above all others. If queueTTL is set and the message expires
// before all others of its block, Append returns the time of that expiry. Otherwise it returns 0.
func (x *Index) Append(seq uint64, r *Record, ttl uint32, queueTTL bool) (expiry int64) {
	b := x.open(seq)
	x.touch(b)
	b.add(r)
	b.pageChanged = true
	if ttl == 0 {
		return 0
	}
	return x.addTTL(b, r.Time(), ttl, queueTTL)
}

// open returns the block to which seq is appended. It seals the last block if seq does not fit there.
func (x *Index) open(seq uint64) *block {
	if n := len(x.blocks); n > 0 {
		b := x.blocks[n-1]
		if b.rows != nil && b.count < x.size && b.end() == seq {
			return b
		}
		if b.rows != nil {
			x.spare = b.seal()
			x.measure(b)
		}
	}
	rows := x.spare
	if rows == nil {
		rows = &openRows{}
	}
	x.spare = nil
	b := &block{first: seq, rows: rows}
	x.blocks = append(x.blocks, b)
	x.measure(b)
	return b
}

// maxDeadRow is the largest gap in the sequences that is stored as dead rows. A new block after the
// gap would cost more than a few dead rows.
const maxDeadRow = 64

// Skip notes that the gap sequences after last will never have a message.
func (x *Index) Skip(last, gap uint64) {
	if len(x.blocks) == 0 || gap > maxDeadRow {
		return
	}
	if b := x.blocks[len(x.blocks)-1]; b.rows != nil && b.count+int(gap) < x.size && b.end() == last+1 {
		x.touch(b)
		for range gap {
			b.addDead()
		}
		b.pageChanged = true
	}
}

// Removal is the place of a message that Remove has removed.
type Removal struct {
	block    *block
	position int
}

// Remove removes a live message. The caller must call Prune before it changes the index again.
func (x *Index) Remove(seq uint64) (Footprint, Removal) {
	b := x.locate(seq)
	i := int(seq - b.first)
	x.touch(b)
	b.kill(i)
	return b.footprintAt(i), Removal{b, i}
}

// Prune drops the block of a removed message if the block has no live message left.
func (x *Index) Prune(removed Removal) {
	if b := removed.block; b.live == 0 {
		x.drop(b)
		x.ttls.Remove(b)
		x.deleteSaved(b)
	}
}

// drop removes a block from the list.
func (x *Index) drop(b *block) {
	x.blockBytes -= int64(b.measured)
	at := x.search(b.first)
	if at == 0 {
		x.blocks[0] = nil
		x.blocks = x.blocks[1:]
	} else {
		x.blocks = append(x.blocks[:at], x.blocks[at+1:]...)
	}
	if len(x.blocks) == 0 {
		x.blocks = nil
	}
	if b.rows != nil {
		b.rows.reset()
		x.spare, b.rows = b.rows, nil
	}
	x.hint = max(x.hint-1, 0)
}

// Clear removes all messages, and calls release for each block. The caller may keep reading a sealed
// block after release returns. It must have completed the index's part of a current checkpoint.
func (x *Index) Clear(release func(Block)) {
	for _, b := range x.blocks {
		release(Block{b})
		b.live = 0
		x.deleteSaved(b)
	}
	x.blocks, x.hint, x.blockBytes, x.ttls = nil, 0, 0, nil
}

// Block is a read-only view of one block.
type Block struct{ b *block }

// Blocks yields the blocks that end above seq, in order.
func (x *Index) Blocks(seq uint64) iter.Seq[Block] {
	return func(yield func(Block) bool) {
		for at := x.search(seq); at < len(x.blocks) && yield(Block{x.blocks[at]}); at++ {
		}
	}
}

// End returns the sequence after the block's last one.
func (v Block) End() uint64 { return v.b.end() }

// Sealed reports whether the block is packed into a page.
func (v Block) Sealed() bool { return v.b.rows == nil }

// Live returns the number of live messages.
func (v Block) Live() int { return v.b.live }

// Runs returns the number of runs of messages that share a log entry, including dead runs.
func (v Block) Runs() int { return v.b.runCount() }

// RunEntry returns the log index of a run.
func (v Block) RunEntry(run int) uint64 { return v.b.runEntry(run) }

// Messages yields the live messages at or after seq.
func (v Block) Messages(seq uint64) iter.Seq2[uint64, Record] {
	return func(yield func(uint64, Record) bool) {
		b := v.b
		for i := b.nextAlive(int(max(seq, b.first) - b.first)); i >= 0 && yield(b.first+uint64(i), b.at(i)); i = b.nextAlive(i + 1) {
		}
	}
}

// measure updates the RAM estimate of a block after its page or its chains changed.
func (x *Index) measure(b *block) {
	bytes := ram.BlockBytes + ram.TextBytes(cap(b.page)) + int64(4*cap(b.next))
	if b.kept != nil {
		bytes += ram.KeptRowsBytes
	}
	x.blockBytes += bytes - int64(b.measured)
	b.measured = int32(bytes)
}

// Memory returns the estimated RAM in bytes.
func (x *Index) Memory() int64 {
	bytes := x.blockBytes + x.spare.memory()
	if n := len(x.blocks); n > 0 {
		bytes += x.blocks[n-1].rows.memory()
	}
	return bytes
}
