package simulation

import (
	"bytes"
	"maps"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/protocol"
)

// balance is the state of a consumer after an entry.
type balance struct {
	at                    position
	stored, open          uint64 // the stream's last sequence, and the pending and unacknowledged messages
	deliveries, lastGiven uint64
	inFlight              map[uint64]bool
	losses                map[string]machine.ConsumerLoss // by cause
}

// lossesCounted: with each entry, stored = acknowledged + open + counted stays true for every consumer. The
// acknowledgements are read from the entry. All members have the same counts, because the digest covers them.
func (c *checks) lossesCounted(p *process, entry *protocol.Entry, previous, at position) {
	m := p.member.Machine()
	for _, topic := range c.world.clients.topics {
		s := m.Stream(topic.name)
		if s == nil || !m.CountsLosses() {
			continue
		}
		for _, consumer := range s.Consumers() {
			t := c.consumerTruth(c.keyOfConsumer(p, consumer))
			acks, reset := commandsFor(consumer, entry)
			before := t.balance
			follows := before.at == previous && previous.lineage == at.lineage // a founding may have lost entries
			t.balance = balanceOf(m, consumer, at, &before, follows && !reset)
			if !follows {
				continue
			}
			late := lateAcks(acks, consumer, &before)
			counted := c.newLosses(m, consumer, &before, &t.balance, late)
			if reset { // it also opens messages again
				continue
			}
			left := int64(before.open + t.balance.stored - before.stored - t.balance.open)
			least, most := acknowledgedBy(acks, consumer, &before)
			if acknowledged := left - counted; acknowledged < least || acknowledged > most+late {
				c.world.fail("wrong count of losses: with entry %d at %s, %d messages have left %s of %s; %d to %d were acknowledged, and %d are counted",
					entry.Index, p.host.name, left, consumer.Name(), s.Name(), least, most+late, counted)
			}
		}
	}
}

// balanceOf reads a consumer's state. With continues, the messages in flight follow from those of before.
func balanceOf(m *machine.Machine, consumer *machine.Consumer, at position, before *balance, continues bool) balance {
	pending, unacked := consumer.Backlog()
	b := balance{
		at: at, stored: consumer.Stream().LastSeq(), open: pending + uint64(unacked), deliveries: consumer.NextSeq(), lastGiven: consumer.LastGiven(),
		inFlight: map[uint64]bool{}, losses: map[string]machine.ConsumerLoss{},
	}
	for _, l := range consumer.Losses(m.Stamp()) {
		b.losses[l.Cause.String()] = l
	}
	if continues && b.deliveries == before.deliveries && unacked == len(before.inFlight) {
		b.inFlight = before.inFlight
		return b
	}
	for seq := b.lastGiven; seq > 0 && len(b.inFlight) < unacked; seq-- {
		if _, ok := consumer.Unanswered(seq); ok {
			b.inFlight[seq] = true
		}
	}
	return b
}

// newLosses returns how many messages an entry has counted, and checks that no count has ended early. So many late acks
// may have lowered the counts.
func (c *checks) newLosses(m *machine.Machine, consumer *machine.Consumer, before, after *balance, late int64) (counted int64) {
	kept := maps.Clone(before.losses)
	for cause, old := range before.losses {
		if after.losses[cause].Began == old.Began {
			continue
		}
		delete(kept, cause)
		// A consumer's first delivery gives the cause before_start to what limits have removed until then.
		const beforeStart = "before_start"
		if old.Cause.IsLimit() && !old.New && after.losses[beforeStart].Count >= before.losses[beforeStart].Count+old.Count {
			counted -= int64(old.Count)
			continue
		}
		revoked := old.Count == old.Delivered && int64(old.Count) <= late
		if !revoked && m.Stamp() < old.Latest+int64(24*time.Hour) {
			c.world.fail("wrong count of losses: %s of %s has forgotten %+v", consumer.Name(), consumer.Stream().Name(), old)
		}
	}
	for cause, l := range after.losses {
		added := int64(l.Count - kept[cause].Count)
		switch {
		case added <= 0:
		case cause == "filter" || cause == "max_deliver":
			c.world.fail("wrong count of losses: %s of %s has neither a filter nor max_deliver, and counts %+v", consumer.Name(), consumer.Stream().Name(), l)
		case l.Cause.Intended():
			c.saw("consumer counted an intended loss")
		default:
			c.saw("consumer counted a loss that nobody intended")
		}
		counted += added
	}
	return counted
}

// lateAcks returns the most losses that an entry's acks can take back. Only a delivered message that has left the stream
// has such a loss.
func lateAcks(acks []machine.Ack, consumer *machine.Consumer, before *balance) int64 {
	var delivered, late int64
	for _, l := range before.losses {
		delivered += int64(l.Delivered)
	}
	for _, a := range acks {
		_, there := consumer.Stream().Message(a.StreamSeq)
		switch {
		case a.Kind != machine.AckDone:
		case consumer.Config().AckPolicy == server.AckAll:
			return delivered
		case !there && !before.inFlight[a.StreamSeq]:
			late++
		}
	}
	return min(late, delivered)
}

// acknowledgedBy returns how many open messages an entry has acknowledged. The bounds differ where the entry may have
// removed or terminated a message before its ack, or delivered it before an ack of an earlier delivery.
func acknowledgedBy(acks []machine.Ack, consumer *machine.Consumer, before *balance) (least, most int64) {
	policy := consumer.Config().AckPolicy
	if policy == server.AckNone {
		delivered := int64(consumer.NextSeq() - before.deliveries)
		return delivered, delivered
	}
	done, terminated, upTo := map[uint64]bool{}, map[uint64]bool{}, uint64(0)
	for _, a := range acks {
		switch a.Kind {
		case machine.AckDone:
			done[a.StreamSeq], upTo = true, max(upTo, a.StreamSeq)
		case machine.AckTerm:
			terminated[a.StreamSeq], upTo = true, max(upTo, a.StreamSeq-1)
		}
	}
	if upTo == 0 {
		return 0, 0
	}
	covered := func(seq uint64) bool { return done[seq] || (policy == server.AckAll && seq <= upTo) }
	for seq := range before.inFlight {
		if _, open := consumer.Unanswered(seq); open || !covered(seq) {
			continue
		}
		most++
		if _, there := consumer.Stream().Message(seq); there && !terminated[seq] {
			least++
		}
	}
	for seq := before.lastGiven + 1; seq <= min(upTo, consumer.LastGiven()); seq++ {
		if covered(seq) {
			most++
		}
	}
	return least, most
}

// commandsFor returns the acks of a consumer in an entry, and whether the entry resets it.
func commandsFor(consumer *machine.Consumer, entry *protocol.Entry) (acks []machine.Ack, reset bool) {
	var b machine.Batch
	b.Reset(0)
	headerSize := len(b.Bytes())
	next := func(r *protocol.Reader) (op byte, body []byte) { return r.Byte(), r.Bytes(r.Uvarint()) }
	b.Acks(consumer.Incarnation(), nil)
	b.ResetConsumer(consumer.Incarnation(), 0)
	samples := protocol.Reader{Rest: b.Bytes()[headerSize:]}
	opAcks, name := next(&samples)
	opReset, _ := next(&samples)

	for r := (protocol.Reader{Rest: entry.Data[headerSize:]}); len(r.Rest) > 0 && !r.Failed(); {
		op, body := next(&r)
		rest, named := bytes.CutPrefix(body, name)
		reset = reset || (named && op == opReset)
		for in := (protocol.Reader{Rest: rest}); named && op == opAcks && len(in.Rest) > 0 && !in.Failed(); {
			acks = append(acks, machine.Ack{
				Kind: machine.AckKind(in.Byte()), StreamSeq: in.Uvarint(), ConsumerSeq: in.Uvarint(), Deliveries: in.Uvarint(), Delay: int64(in.Uvarint()),
			})
		}
	}
	return acks, reset
}
