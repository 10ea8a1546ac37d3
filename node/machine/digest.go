package machine

import (
	"encoding/binary"
	"hash"
	"hash/fnv"

	"holdfast/node/machine/internal/msgindex"
	"holdfast/protocol"
)

// digester feeds values to a hash.
type digester struct {
	hash.Hash64
	buffer []byte
}

func (d *digester) numbers(all ...uint64) {
	for _, n := range all {
		d.buffer = binary.LittleEndian.AppendUint64(d.buffer, n)
	}
	d.flush(4096)
}

func (d *digester) text(text string) {
	d.numbers(uint64(len(text)))
	d.buffer = append(d.buffer, text...)
	d.flush(4096)
}

func (d *digester) flush(from int) {
	if len(d.buffer) >= from {
		_, _ = d.Write(d.buffer)
		d.buffer = d.buffer[:0]
	}
}

// Digest hashes the whole replicated state. Machines that applied the same entries have the same
// digest, whether or not they were restored in between. It reads every message of the index, so it is
// for tests. Running members compare their Summary.
func (m *Machine) Digest() uint64 {
	d := &digester{Hash64: fnv.New64a()}
	d.numbers(m.applied, uint64(m.timestamp))
	if m.Level() > protocol.BaseLevel {
		d.text(string(m.calendar.Append([]byte{byte(m.Level())})))
	}
	for _, a := range m.accountsWhere(func(a *Account) bool { return a.limitedBy != 0 }) {
		d.numbers(uint64(a.limitedBy))
		d.text(string(a.appendLimits(nil)))
	}
	if lost := m.losses.Append(nil); len(lost) > 0 {
		d.text(string(lost))
	}
	if gaps := m.gaps.Append(nil); len(gaps) > 0 {
		d.text(string(gaps))
	}
	if cleared := m.cleared.Index(); cleared > 0 {
		d.numbers(cleared)
	}
	if len(m.declared.Names()) > 0 {
		d.text(string(m.declared.Append(nil)))
	}
	if m.outboxes.Last() > 0 {
		d.text(string(m.outboxes.Append(nil, m.eachOutbox)))
	}
	for _, s := range m.Streams() {
		d.stream(s)
		for _, c := range s.Consumers() {
			d.numbers(uint64(c.incarnation), uint64(c.created))
			d.text(string(c.encoded))
			d.text(string(c.appendOptional(c.appendState(nil))))
			d.numbers(c.position.Waiting())
		}
	}
	m.streaming.Digest(d.text)
	m.mqtt.Digest(d.text)
	d.flush(1)
	return d.Sum64()
}

func (d *digester) stream(s *Stream) {
	d.numbers(uint64(s.incarnation), uint64(s.created), s.messages.Count(), s.messages.Bytes())
	d.text(s.account.name)
	d.text(string(s.encoded))
	d.text(string(s.appendState(nil)))
	if s.ledger != nil {
		d.text(string(s.ledger.Append(nil)))
	}
	s.messages.Index().Each(func(seq uint64, r *msgindex.Record) bool {
		at := s.messages.Locate(r)
		d.numbers(seq, uint64(r.Timestamp), uint64(r.Slot), at.Index, uint64(at.Offset), uint64(at.Size))
		d.text(s.messages.Subjects().Name(r.Subject))
		d.numbers(uint64(s.messages.Index().TTL(seq)))
		return true
	})
	for _, sub := range s.Subjects("") {
		d.text(sub.Subject)
		d.numbers(sub.Messages)
	}
	for _, one := range s.schedules.Sorted() {
		d.numbers(one.Seq, uint64(one.Due))
	}
	for page := range s.dedup.EncodedPages {
		d.text(string(page))
	}
}
