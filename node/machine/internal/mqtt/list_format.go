package mqtt

import (
	"encoding/binary"
	"math"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// A list has no value of its own. Its spans are in the values of their queues, and each block is a page of its Registry. The
// readers of an entry follow from the spans, and its bytes from its stream. So a queue that passes shared entries changes no block.

func (*block) kind() byte { return keyBlock }

func (b *block) pages() checkpoint.Object {
	r := b.track.list.registry
	return r.all.checkpoints.Object(r.serial)
}

func (b *block) forget() {
	b.deleted = true
	if b.written {
		b.pages().DeletePage(keyBlock, b.serial)
	}
}

func (b *block) encode() []byte {
	dst := appendNumbers(nil, b.track.list.id, uint64(b.track.stream), b.order, b.seq)
	var previous entry
	for _, e := range b.entries {
		dst = appendNumbers(dst, uint64(e.order-previous.order)<<publishedBits|uint64(e.published().bits()), uint64(e.seq-previous.seq))
		previous = e
	}
	return dst
}

// restoreBlock follows the queues, and the earlier blocks of its track. r may be nil.
func (r *Registry) restoreBlock(key []byte, in *protocol.Reader) object {
	const pageKeyBytes = 17
	id, stream := in.Uvarint(), command.Incarnation(in.Uvarint())
	if r == nil || r.restoredLists[id] == nil || len(key) != pageKeyBytes {
		in.Fail()
		return nil
	}
	b := r.restoredLists[id].trackOf(stream).addBlock(binary.BigEndian.Uint64(key[9:]), in.Uvarint(), in.Uvarint())
	var order, seq uint64
	for !in.Failed() && (len(in.Rest) > 0 || len(b.entries) == 0) {
		first := mqttlog.ReadAtMost(in, math.MaxUint32)
		order += first >> publishedBits
		seq += mqttlog.ReadAtMost(in, math.MaxUint16)
		bytes, exists := r.sizeAt(Place{stream, b.seq + seq})
		if !exists || max(order, seq) > math.MaxUint16 {
			in.Fail()
		}
		b.add(entry{order: uint16(order), seq: uint16(seq), bits: bytes<<publishedBits | uint32(first)%(1<<publishedBits)})
	}
	return b
}

func (q *queue) appendSpans(dst []byte) []byte {
	dst = appendNumbers(dst, uint64(len(q.spans)))
	for _, sp := range q.spansByAge() {
		dst = sp.options.Append(appendNumbers(dst, sp.list.id, sp.next, sp.end+1)) // an open end becomes 0
	}
	return dst
}

func (q *queue) restoreSpan(in *protocol.Reader) {
	r, id := q.registry, in.Uvarint()
	sp := &span{next: in.Uvarint(), end: in.Uvarint() - 1}
	sp.options.Read(in)
	if r.restoredLists[id] == nil {
		r.restoredLists[id] = &list{registry: r, id: id, pattern: sp.options.Pattern}
	}
	sp.list = r.restoredLists[id]
	if s := q.session; s != nil && sp.end == openEnd {
		at, found := findFilter(s.Subscriptions, &sp.options)
		if !found || !s.Subscriptions[at].fillsQueue() || s.Subscriptions[at].span != nil {
			in.Fail()
			return
		}
		sp.list.key = s.Subscriptions[at].listKey()
		s.Subscriptions[at].startFollowing(sp)
	}
	q.addSpan(sp)
}

// finishLists ends a restore. It reports whether each span has its oldest entry.
func (r *Registry) finishLists() bool {
	for _, l := range r.restoredLists {
		for _, sp := range l.spans {
			if b, at := l.first(sp.next); b == nil || b.orderAt(at) != sp.next || sp.end <= sp.next {
				return false
			}
			l.eachPart(sp.next, sp.end, func(b *block, begin, end int) {
				part := b.cover(begin, end, 1)
				sp.counted = sp.counted.plus(part)
			})
			sp.queue.counted = sp.queue.counted.plus(sp.counted)
			r.spanned += sp.counted.messages
		}
	}
	r.restoredLists = nil
	return true
}

// blocks returns the blocks of the account by their IDs.
func (r *Registry) blocks() map[uint64]*block {
	blocks := map[uint64]*block{}
	for _, of := range r.all.tracks {
		for t := range of.all {
			if t.list.registry != r {
				continue
			}
			for _, b := range t.blocks {
				blocks[b.serial] = b
			}
		}
	}
	return blocks
}
