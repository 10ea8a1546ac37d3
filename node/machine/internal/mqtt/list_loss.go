package mqtt

import (
	"cmp"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/command"
)

// A purge or an expiry may take many messages from many sessions. So the lists drop the entries at once, but the spans learn
// of them all together, in Settle.

// goneEntries are entries whose messages have left their streams. Each span has all of them, or none.
type goneEntries struct {
	tally
	order uint64        // of one of them
	cause mqttlog.Cause // 0 if that is no loss
}

// RemovalCost returns about how many lists the removal of a message from a stream has to search. All members return the same.
func (all *Accounts) RemovalCost(stream command.Incarnation) int {
	return all.tracks[stream].namesakes()
}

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
		l.addGone(goneEntries{tally{1, b.entries[i].bytes()}, b.orderAt(i), cause})
		b.bytes -= b.entries[i].bytes()
	}
	b.delete(begin, end)
}

func (l *list) addGone(more goneEntries) {
	// A sole span has all entries of its list, so their sum is enough. A fleet can have millions of such entries.
	if last := len(l.gone) - 1; last >= 0 && len(l.spans) == 1 && l.gone[last].cause == more.cause {
		l.gone[last].tally = l.gone[last].plus(more.tally)
		return
	}
	l.gone = append(l.gone, more)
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
	slices.SortFunc(l.gone, func(a, b goneEntries) int {
		return cmp.Or(cmp.Compare(a.cause, b.cause), cmp.Compare(a.order, b.order))
	})
	for left := l.gone; len(left) > 0; {
		end := 1
		for ; end < len(left) && left[end].cause == left[0].cause; end++ {
			left[end].tally = left[end].plus(left[end-1].tally)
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

// countGone takes sorted entries of one cause, each with the sum of the tallies up to it.
func (sp *span) countGone(gone []goneEntries) {
	before := func(order uint64) tally {
		at, _ := slices.BinarySearchFunc(gone, order, func(e goneEntries, order uint64) int { return cmp.Compare(e.order, order) })
		if at == 0 {
			return tally{}
		}
		return gone[at-1].tally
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
