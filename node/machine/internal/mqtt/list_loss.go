package mqtt

import (
	"cmp"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/command"
)

// A purge or an expiry may take many messages from many sessions. So the lists drop the entries at once, but the spans learn
// of them all together, in Settle.

// unlist takes a message that has left its stream out of all lists.
func (all *Accounts) unlist(at Place, subject string, cause mqttlog.Cause) {
	of := all.tracks[at.Stream]
	if of == nil {
		return
	}
	entries := all.findEntries(of, at.Seq, subject)
	of.counts.add(at.Seq, -len(entries))
	for _, found := range entries {
		b := found.block
		b.lose(found.index, found.index+1, cause)
		if len(b.entries) == 0 {
			b.track.list.prune()
		}
	}
}

// unlistAll is unlist for all messages of a stream.
func (all *Accounts) unlistAll(stream command.Incarnation, cause mqttlog.Cause) {
	of := all.tracks[stream]
	if of == nil {
		return
	}
	for t := range of.all {
		for _, b := range t.blocks {
			b.lose(0, len(b.entries), cause)
		}
		t.list.prune()
	}
}

func (b *block) lose(begin, end int, cause mqttlog.Cause) {
	l := b.track.list
	if len(l.gone) == 0 {
		l.registry.all.unsettled = append(l.registry.all.unsettled, l)
	}
	for i := begin; i < end; i++ {
		l.gone = append(l.gone, goneEntry{order: b.orderAt(i), bytes: b.entries[i].bytes(), cause: cause})
		b.bytes -= b.entries[i].bytes()
	}
	b.delete(begin, end)
}

// Settle counts the listed messages that have left their streams. It must run before a span moves, and at the end of each entry.
// The order of the lists and of their spans has no effect.
func (all *Accounts) Settle() {
	for _, l := range all.unsettled {
		l.settle()
	}
	all.unsettled = nil
}

func (l *list) settle() {
	slices.SortFunc(l.gone, func(a, b goneEntry) int { return cmp.Or(cmp.Compare(a.cause, b.cause), cmp.Compare(a.order, b.order)) })
	for left := l.gone; len(left) > 0; {
		end := 1
		for ; end < len(left) && left[end].cause == left[0].cause; end++ {
			left[end].bytes += left[end-1].bytes
		}
		for _, sp := range l.spans {
			sp.countGone(left[:end])
		}
		left = left[end:]
	}
	l.gone = nil
	for _, sp := range slices.Backward(l.spans) { // the last span takes the place of one that ends
		sp.moveTo(sp.next)
	}
}

// countGone takes sorted entries of one cause, each with the sum of the bytes up to it.
func (sp *span) countGone(gone []goneEntry) {
	before := func(order uint64) tally {
		at, _ := slices.BinarySearchFunc(gone, order, func(e goneEntry, order uint64) int { return cmp.Compare(e.order, order) })
		if at == 0 {
			return tally{}
		}
		return tally{uint64(at), gone[at-1].bytes}
	}
	lost := before(sp.end).minus(before(sp.next))
	if lost.messages == 0 {
		return
	}
	sp.subtract(lost)
	if gone[0].cause != 0 {
		sp.queue.countLosses(gone[0].cause, lost.messages)
	}
}
