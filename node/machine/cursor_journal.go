package machine

import "holdfast/node/machine/internal/wildcard"

// Thousands of busy cursors may want a message, and one entry may remove thousands of messages. So a stream does not
// notify its busy cursors. It writes each change into a short journal, and a cursor reads the journal when its owner
// next uses it. A cursor that has missed more than the journal holds counts its pending messages again.

// journalSize is the number of changes that a journal holds.
const journalSize = 1024

// change is a message that was stored or removed.
type change struct {
	seq      uint64
	subject  string
	id       uint32 // of the subject
	removed  bool
	released bool // the subject has lost its ID
}

// journal has the latest changes of a stream, while a cursor is busy.
type journal struct {
	ring       []change // the change with number n is at n % journalSize
	first, end uint64   // the numbers of the changes that it holds

	purges      uint64 // counts the purges without a filter
	purgedBelow uint64 // the stream's first sequence after the last of them
}

func (j *journal) add(c change) {
	at := int(j.end % journalSize)
	if at == len(j.ring) {
		j.ring = append(j.ring, c)
	} else {
		j.ring[at] = c
	}
	j.end++
	if j.end-j.first > journalSize {
		j.first++
	}
}

// forget empties the journal, so that every busy cursor has to count again.
func (j *journal) forget() {
	clear(j.ring)
	j.end += journalSize - j.end%journalSize // no cursor has read this far, and the ring fills from its start
	j.first, j.ring = j.end, j.ring[:0]
}

// catchUp makes the position of a cursor current. Every method that reads the position calls it first.
func (c *Consumer) catchUp() {
	if c.cursor == nil || c.deleted {
		return
	}
	sc, state := c.stream.cursors, c.cursor
	j := &sc.journal
	if state.busy && state.read != j.end {
		if state.read < j.first {
			c.position.Recount()
		} else {
			c.replay(j)
		}
		state.read = j.end
		sc.restIfDone(c)
	}
	if state.purges != j.purges {
		state.purges = j.purges
		c.position.SkipTo(j.purgedBelow)
	}
}

func (c *Consumer) replay(j *journal) {
	p := &c.position
	for n := c.cursor.read; n < j.end; n++ {
		one := &j.ring[n%journalSize]
		switch {
		case !one.removed:
			if p.Wants(one.id) || wildcard.CoversAny(p.Filters(), one.subject) {
				p.SeeCovered(one.seq, one.id, false)
			}
		case p.Reached(one.seq):
			p.GoneBehind(one.seq, one.id, one.subject)
		default:
			p.GoneAhead(one.id)
		}
		if one.released {
			p.Matches().Remove(one.id)
		}
	}
}
