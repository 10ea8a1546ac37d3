package machine

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/wildcard"
	"holdfast/protocol"
)

// A stream may store the advisories of its account, the messages that another stream republishes, or
// the deliveries of a push consumer. The bytes of such a message must be in a log entry, so the leader
// has to propose it after the entry that caused it. It may fail in between.
//
// So the entry leaves a Notice in the account's outbox, which is replicated state. The leader builds
// the messages from the notices in their order, and proposes each in one batch with the command that
// removes its notice. A notice is therefore in the outbox exactly until its message is stored, and
// every leader continues with the first one. A notice that refers to a stored message keeps that
// message's entry in the log, even if the message is removed.
//
// An account in which no stream stores such messages gets no notices.

// MaxOutboxBytes bounds the RAM of one account's outbox. Further notices are dropped.
const MaxOutboxBytes = 64 << 20

// maxPinnedBytes is the size of the messages in an outbox above which it counts as behind.
const maxPinnedBytes = 256 << 20

// firstOutboxVersion is the first batch version whose entries leave notices.
const firstOutboxVersion = 2

// Outbox holds the notices of one account whose messages are not stored yet.
type Outbox struct {
	notices      []Notice // ascending by Number
	bytes        int      // the sum of their costs
	messageBytes int64    // of the messages that they refer to
	dropped      uint64   // not replicated
	// stored caches, for a pattern, whether a stream stores a subject that it covers. It is dropped
	// when the account's subjects change.
	stored map[string]bool
}

// Outbox returns the account's outbox.
func (a *Account) Outbox() *Outbox { return &a.outbox }

// After returns the notices with a higher number, in order. They are valid until the next entry is
// applied, and must not be changed.
func (o *Outbox) After(number uint64) []Notice {
	at, _ := slices.BinarySearchFunc(o.notices, number+1, func(n Notice, number uint64) int { return cmp.Compare(n.Number, number) })
	return o.notices[at:]
}

// Behind reports that so many notices wait that the leader should cause no more for now.
func (o *Outbox) Behind() bool { return o.bytes > MaxOutboxBytes/4 || o.messageBytes > maxPinnedBytes }

// Dropped returns how many notices have not fitted since the machine was created or restored.
func (o *Outbox) Dropped() uint64 { return o.dropped }

// mayStore reports whether a stream may store a message to a subject that a pattern yields. The pattern
// may have the functions of a subject transform.
func (a *Account) mayStore(pattern string) bool {
	stored, known := a.outbox.stored[pattern]
	if !known {
		stored = !a.router.Overlapping(republishedPattern(pattern), func(*Stream) bool { return false })
		if a.outbox.stored == nil {
			a.outbox.stored = make(map[string]bool)
		}
		a.outbox.stored[pattern] = stored
	}
	return stored
}

// RepublishesIntoStream reports whether a stream may store the messages that this stream republishes.
func (s *Stream) RepublishesIntoStream() bool {
	return s.config.RePublish != nil && s.account.mayStore(s.config.RePublish.Destination)
}

// RelaysInto returns the stream that stores a push consumer's deliveries, or nil. A stream never stores
// its own deliveries, which would loop for ever. The API refuses such a consumer, but the stream may
// have gained the subject later.
func (c *Consumer) RelaysInto() *Stream {
	if c.config.DeliverSubject == "" {
		return nil
	}
	if into := c.stream.account.Match([]byte(c.config.DeliverSubject)); into != c.stream {
		return into
	}
	return nil
}

// relay reports the deliveries that a stream stores.
func (c *Consumer) relay(deliveries []Delivery) {
	if c.RelaysInto() == nil {
		return
	}
	for i := range deliveries {
		d := &deliveries[i]
		c.stream.machine.event(Event{Kind: EventRelayed, Stream: c.stream, Consumer: c, Seq: d.StreamSeq, Stamp: d.Stamp, Location: d.Location})
	}
}

// outboxes is the part of the outboxes that the accounts share.
type outboxes struct {
	last uint64 // the number of the last notice
	// pinned counts the notices that refer to each log entry. withheld are the entries that Dead has
	// not returned for that reason.
	pinned   map[uint64]int
	withheld []uint64
	changed  bool // since the last checkpoint
	parts    int  // continuation pages in the checkpoint
}

// fillOutboxes adds the notices of the current entry that a stream stores.
func (m *Machine) fillOutboxes() {
	if m.version < firstOutboxVersion {
		return
	}
	for i := range m.out.Events {
		e := &m.out.Events[i]
		a := e.account
		if e.Stream != nil {
			a = e.Stream.account
		}
		if !a.wantsNotices(e) {
			continue
		}
		m.out.Notices(i, func(n Notice) {
			if n.Kind != EventRepublish && a.Match([]byte(n.Subject)) == nil {
				return
			}
			if a.outbox.bytes+n.cost() > MaxOutboxBytes {
				a.outbox.dropped++
				return
			}
			m.outboxes.last++
			m.outboxes.changed, n.Number = true, m.outboxes.last
			a.addNotice(&n)
			if n.Kind == EventAudit {
				m.out.Slots[e.Slot].Seq = n.Number
			}
		})
	}
}

// wantsNotices is a quick test for whether a stream may store a notice of the event.
func (a *Account) wantsNotices(e *Event) bool {
	switch e.Kind {
	case EventRelayed, EventAudit:
		return true
	case EventRepublish:
		return e.Stream.RepublishesIntoStream()
	}
	return advisoryOf(e.Kind) != "" && a.mayStore(advisoryPrefix+wildcard.AnyTail)
}

func (a *Account) addNotice(n *Notice) {
	o, shared := &a.outbox, &a.machine.outboxes
	o.notices = append(o.notices, *n)
	o.bytes += n.cost()
	o.messageBytes += int64(n.Location.Size)
	if n.Location.Size > 0 {
		if shared.pinned == nil {
			shared.pinned = make(map[uint64]int)
		}
		shared.pinned[n.Location.Index]++
	}
}

// outboxCommand applies a command that concerns an outbox.
func (m *Machine) outboxCommand(body *protocol.Reader, op command.Opcode) {
	a := m.namedAccount(body)
	if op == command.OpSettleNotices {
		if first, last := body.Uvarint(), body.Uvarint(); !body.Failed() && 0 < first && first <= last {
			a.settleNotices(first, min(last, m.outboxes.last))
		}
		return
	}
	subject, request := body.Bytes(body.Uvarint()), rest(body)
	if body.Failed() || m.slot == 0 {
		return
	}
	e := Event{Kind: EventAudit, Text: string(subject) + " " + string(request), account: a}
	if m.out.Slots[m.slot-1].Err != nil {
		e.Seq = 1
	}
	m.event(e)
}

func (a *Account) settleNotices(first, last uint64) {
	o, shared := &a.outbox, &a.machine.outboxes
	from, to := len(o.notices)-len(o.After(first-1)), len(o.notices)-len(o.After(last))
	if from >= to {
		return
	}
	for i := range o.notices[from:to] {
		n := &o.notices[from+i]
		o.bytes -= n.cost()
		o.messageBytes -= int64(n.Location.Size)
		if n.Location.Size > 0 {
			if shared.pinned[n.Location.Index]--; shared.pinned[n.Location.Index] == 0 {
				delete(shared.pinned, n.Location.Index)
			}
		}
	}
	switch shared.changed = true; {
	case to-from == len(o.notices):
		o.notices = nil
	case from == 0:
		clear(o.notices[:to])
		o.notices = o.notices[to:]
	default:
		o.notices = slices.Delete(o.notices, from, to)
	}
}

// release takes the entries without live messages, and returns those that may leave the log: the given
// and the withheld entries to which no notice refers.
func (o *outboxes) release(dead []uint64) []uint64 {
	if len(o.pinned) == 0 && len(o.withheld) == 0 {
		return dead
	}
	dead, o.withheld = append(dead, o.withheld...), nil
	return slices.DeleteFunc(dead, func(entry uint64) bool {
		pinned := o.pinned[entry] > 0
		if pinned {
			o.withheld = append(o.withheld, entry)
		}
		return pinned
	})
}

// appendOutboxes encodes the value of kind KeyOutboxes. restoreOutboxes decodes it.
func (m *Machine) appendOutboxes(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, m.outboxes.last)
	for _, name := range slices.Sorted(maps.Keys(m.accounts)) {
		notices := m.accounts[name].outbox.notices
		if len(notices) == 0 {
			continue
		}
		dst = binary.AppendUvarint(protocol.AppendText(dst, name), uint64(len(notices)))
		for i := range notices {
			dst = notices[i].append(dst)
		}
	}
	return dst
}

func (m *Machine) checkpointOutboxes() {
	if o := &m.outboxes; o.changed {
		o.changed, o.parts = false, m.saved(0).PutParts(checkpoint.KeyOutboxes, m.appendOutboxes(nil), o.parts)
	}
}

// restoreOutboxes reads the outboxes from the sorted pairs of a checkpoint, and returns the other pairs.
func (m *Machine) restoreOutboxes(all []protocol.Pair) ([]protocol.Pair, error) {
	from, to := checkpoint.FindKind(all, checkpoint.KeyOutboxes), checkpoint.FindKind(all, checkpoint.KeyOutboxes+1)
	if from == to {
		return all, nil
	}
	p, parts := checkpoint.JoinParts(all[from:to])
	r := protocol.Reader{Rest: p.Value}
	m.outboxes.last, m.outboxes.parts = r.Uvarint(), parts
	for len(r.Rest) > 0 && !r.Failed() {
		a, previous := m.namedAccount(&r), uint64(0)
		for count := r.Uvarint(); count > 0 && !r.Failed(); count-- {
			n := readNotice(&r)
			if n.Number <= previous || n.Number > m.outboxes.last || n.Location.Index > m.applied {
				r.Fail()
			}
			a.addNotice(&n)
			previous = n.Number
		}
	}
	if from+1+parts != to {
		r.Fail()
	}
	return slices.Delete(all, from, to), r.Done("outboxes")
}
