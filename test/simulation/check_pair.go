package simulation

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/node/machine"
)

// wholePair: no member ever has a part of a batch across streams, whether it has got its state from an
// entry, a checkpoint or a snapshot.
func (c *checks) wholePair(p *process) {
	if c.world.clients.pair == nil {
		return
	}
	var last [len(pairNames)]uint64
	for i, name := range pairNames {
		if s := p.member.Machine().Stream(name); s != nil {
			last[i] = s.LastSeq()
		}
	}
	if last[0] != last[1] {
		c.world.fail("partial batch: at entry %d, the streams %v of %s have %v messages", p.member.Machine().Applied(), pairNames, p.host.name, last)
	}
}

// readWholePair: a client that has read a message of a batch finds the rest in the other stream, at any
// member. First and second are the lengths of the two streams, in the order of the reads.
func (c *checks) readWholePair(first, second uint64) {
	if second < first && !c.world.plan.disaster {
		c.world.fail("partial batch: a client has read %d messages in one stream of the pair, and then %d in the other", first, second)
	}
}

// pairStored: each stream has its part of a batch once, in order and without other messages in between.
// The response to the commit tells the truth.
func (c *checks) pairStored(p *process, all *pair) {
	type place struct {
		stream string
		seq    uint64
	}
	places, stored := map[string]place{}, map[string]bool{} // by the text of a message, and by the ID of a batch
	for _, name := range pairNames {
		if p.member.Machine().Stream(name) == nil {
			continue // the level does not allow it, or a founding has lost it
		}
		c.scan(p, name, func(m *machine.Message, at *machine.Stored) {
			text := textOf(m.Payload)
			if _, twice := places[text]; twice {
				c.world.fail("stored twice: %s has %q again at %d of %s", p.host.name, text, at.Seq, name)
			}
			id, _, _ := strings.Cut(text, " ")
			places[text], stored[id] = place{name, at.Seq}, true
		})
	}
	mayLack := c.lostIn(p, pairNames[:]...)
	for _, id := range sortedKeys(all.batches) {
		b := all.batches[id]
		switch {
		case stored[id] && (b.refused || b.wrong > 0):
			c.world.fail("batch stored: %s has %s, which was refused or has a wrong expectation", p.host.name, id)
		case !stored[id] && b.ack != nil && !c.world.plan.disaster:
			c.world.fail("lost: %s lacks %s, which was acknowledged", p.host.name, id)
		case !stored[id]:
			continue
		}
		var at place
		var previous [len(pairNames)]uint64
		for i, stream := range b.streams {
			at = places[fmt.Sprint(id, " ", i+1)]
			before := &previous[slices.Index(pairNames[:], stream)]
			if at == (place{}) && mayLack > 0 {
				mayLack, *before = mayLack-1, 0
				continue
			}
			if at.stream != stream || *before != 0 && at.seq != *before+1 {
				c.world.fail("partial batch: %s has message %d of %s at %v, and the one before it in %s at %d", p.host.name, i+1, id, at, stream, *before)
			}
			*before = at.seq
		}
		if ack := b.ack; ack != nil && (at != place{ack.Stream, ack.Sequence} && !c.declaredLost(p, ack.Stream, ack.Sequence) || int(ack.BatchSize) != len(b.streams)) {
			c.world.fail("batch not stored: the response to %s is %+v, and the last of its %d messages is at %v", id, *ack, len(b.streams), at)
		}
	}
}
