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
	// input changes the subject under which a message is stored, before the log
	// sees it; nil for none. A subject that cannot be mapped is kept.
	input server.SubjectTransformer
	// republish makes the subject under which a stored message is sent out again;
	// nil for none.
	republish   server.SubjectTransformer
	headersOnly bool
}

// follow takes over what a stream's configuration says about subjects. The
// configuration was checked: its transforms can be made.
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

// storedSubject is the subject under which a stream stores a message.
func (t *transforms) storedSubject(subject []byte) []byte {
	if t.input != nil {
		if changed, ok := wire.MapSubject(t.input, string(subject)); ok {
			return []byte(changed)
		}
	}
	return subject
}

// Republish sends a message that was stored out again, as the stream asks for. A
// leaf does not get back what it publishes, so a stream that listens to the new
// subject gets the message here.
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

// appendRepublished appends the headers of a republished message: its own, and
// what tells a client whether it missed one (ADR-28).
func appendRepublished(dst []byte, e *machine.Event, m *machine.Message, headersOnly bool) []byte {
	dst = wire.AppendDirectHeader(dst, e.Stream.Name(), m, machine.Stored{Seq: e.Seq, Stamp: e.Stamp})
	dst = wire.AppendNumberLine(dst, server.JSLastSequence, e.Previous)
	if headersOnly {
		dst = wire.AppendNumberLine(dst, server.JSMsgSize, uint64(len(m.Payload)))
	}
	return append(dst, wire.CRLF...)
}
