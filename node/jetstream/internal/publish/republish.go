package publish

import (
	"bytes"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/reserved"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// transforms are the subject mappings of a stream's configuration, ready to use.
type transforms struct {
	// input changes the subject under which a message is stored, before the message enters the log. It
	// is nil for none. A subject that cannot be mapped stays as it is.
	input server.SubjectTransformer
	// republish maps the subject of a stored message to the subject under which it is republished. It
	// is nil for none.
	republish server.SubjectTransformer
}

// follow builds the transforms of a stream's configuration. The machine has checked that they are
// valid.
func (t *transforms) follow(config *server.StreamConfig) {
	*t = transforms{}
	if m := config.SubjectTransform; m != nil {
		t.input = wire.NewTransform(m.Source, m.Destination)
	}
	if m := config.RePublish; m != nil {
		t.republish = wire.NewTransform(m.Source, m.Destination)
	}
}

// storedSubject returns the subject under which the stream stores a message.
func (t *transforms) storedSubject(subject []byte) []byte {
	if t.input != nil {
		if changed, ok := wire.MapSubject(t.input, string(subject)); ok {
			return []byte(changed)
		}
	}
	return subject
}

// Republish sends a stored message to the subscribers of the subject that the stream's configuration
// maps it to. A stream with that subject gets the message through the outbox; see Republished.
func (p *Publisher) Republish(results *machine.Results, index int) {
	st := p.streams[results.Events[index].Stream.Incarnation()]
	if st == nil || st.transforms.republish == nil {
		return
	}
	results.Notices(index, func(n machine.Notice) {
		stored, ok := p.Reader.Read(n.Location) // its entry is still in memory
		if !ok {
			return
		}
		if m, ok := p.republished(st.transforms.republish, &n, stored); ok {
			p.Bus.Publish(m.Subject, nil, p.markedForBrokers(&n, &m), m.Payload)
		}
	})
}

// markedForBrokers returns the header of a republished message. For a device's message, it adds whether the outbox queues it.
func (p *Publisher) markedForBrokers(n *machine.Notice, m *frontend.Message) []byte {
	if qos, _ := natsmap.QoS(m.Header); qos == 0 {
		return m.Header
	}
	var log uint32
	if p.QueuesRepublished(n, m.Subject) {
		log = p.Account.MQTT().LogID()
	}
	return natsmap.AsRepublished(m.Header, log, string(m.Subject))
}

// QueuesRepublished reports whether the outbox brings the message of a notice to the MQTT sessions. Only the NATS server knows
// what becomes of a subject that the account maps, so the broker queues such a message when it hears it.
func (p *Publisher) QueuesRepublished(n *machine.Notice, subject []byte) bool {
	return n.ForSessions && !p.ServerBus.Maps(string(subject))
}

// Republished returns the message of a notice of republishing. It returns false if the message is not
// republished. The stream's configuration may have changed since, so the notice has the transform.
func (p *Publisher) Republished(n *machine.Notice, stored machine.Message) (frontend.Message, bool) {
	if last := &p.lastRepublish; last.source != n.Text || last.destination != n.Subject {
		*last = republishing{n.Text, n.Subject, wire.NewTransform(n.Text, n.Subject)}
	}
	if p.lastRepublish.transform == nil {
		return frontend.Message{}, false
	}
	stored.Header = p.VouchedHeader(p.Account.Stream(n.Stream), n.Seq, stored.Header)
	m, ok := p.republished(p.lastRepublish.transform, n, stored)
	m.Payload = bytes.Clone(m.Payload)
	return m, ok
}

// republishing is a transform with the patterns that it was built from.
type republishing struct {
	source, destination string
	transform           server.SubjectTransformer
}

// republished builds a republished message, which shares the payload of m.
func (p *Publisher) republished(transform server.SubjectTransformer, n *machine.Notice, m machine.Message) (frontend.Message, bool) {
	subject, ok := wire.MapSubject(transform, string(m.Subject))
	if !ok || !server.IsValidPublishSubject(subject) || reserved.Destination([]byte(subject)) {
		return frontend.Message{}, false
	}
	m.Header = wire.WithoutConditions(m.Header) // any subscriber may be a stream
	out := frontend.Message{Subject: []byte(subject), Header: appendRepublished(nil, n, &m)}
	if !n.HeadersOnly {
		out.Payload = m.Payload
	}
	return out, true
}

// appendRepublished appends the header of a republished message: its own lines, and the sequences by
// which a client detects a missed message (ADR-28).
func appendRepublished(dst []byte, n *machine.Notice, m *machine.Message) []byte {
	dst = wire.AppendDirectHeader(dst, n.Stream, m, machine.Stored{Seq: n.Seq, Stamp: n.Stamp})
	dst = wire.AppendNumberLine(dst, server.JSLastSequence, n.Previous)
	if n.HeadersOnly {
		dst = wire.AppendNumberLine(dst, server.JSMsgSize, uint64(len(m.Payload)))
	}
	return append(dst, wire.CRLF...)
}
