package publish

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/internal/reserved"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// transforms are the subject mappings of a stream's configuration, ready to use.
type transforms struct {
	// input changes the subject under which a message is stored, before the message enters the log. It
	// is nil for none. A subject that cannot be mapped stays as it is.
	input server.SubjectTransformer
	// republish maps the subject of a stored message to the subject under which it is republished. It
	// is nil for none.
	republish   server.SubjectTransformer
	headersOnly bool
}

// follow builds the transforms of a stream's configuration. The machine has checked that they are
// valid.
func (t *transforms) follow(config *server.StreamConfig) {
	*t = transforms{}
	if m := config.SubjectTransform; m != nil {
		if made, err := server.NewSubjectTransform(m.Source, m.Destination); err == nil && made != nil {
			t.input = made
		}
	}
	if m := config.RePublish; m != nil {
		if made, err := server.NewSubjectTransform(m.Source, m.Destination); err == nil && made != nil {
			t.republish, t.headersOnly = made, m.HeadersOnly
		}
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

// Republish publishes a stored message again, as the stream's configuration asks. The NATS server does
// not return a leaf connection's own messages, so Republish itself passes the message to a stream that
// subscribes to the new subject.
func (p *Publisher) Republish(e *machine.Event) {
	st := p.streams[e.Stream.Incarnation()]
	if st == nil || st.transforms.republish == nil {
		return
	}
	m, ok := p.reader.Read(e.Location)
	if !ok {
		return
	}
	subject, ok := wire.MapSubject(st.transforms.republish, string(m.Subject))
	if !ok || !server.IsValidPublishSubject(subject) || reserved.Destination([]byte(subject)) {
		return
	}
	out := frontend.Message{Subject: []byte(subject), Header: appendRepublished(nil, e, &m, st.transforms.headersOnly)}
	if !st.transforms.headersOnly {
		out.Payload = append([]byte(nil), m.Payload...)
	}
	p.bus.Publish(out.Subject, nil, out.Header, out.Payload)
	if p.account.Match(out.Subject) != nil {
		p.PublishOwn(&out)
	}
}

// appendRepublished appends the header of a republished message: its own lines, and the sequences by
// which a client detects a missed message (ADR-28).
func appendRepublished(dst []byte, e *machine.Event, m *machine.Message, headersOnly bool) []byte {
	dst = wire.AppendDirectHeader(dst, e.Stream.Name(), m, machine.Stored{Seq: e.Seq, Stamp: e.Stamp})
	dst = wire.AppendNumberLine(dst, server.JSLastSequence, e.Previous)
	if headersOnly {
		dst = wire.AppendNumberLine(dst, server.JSMsgSize, uint64(len(m.Payload)))
	}
	return append(dst, wire.CRLF...)
}
