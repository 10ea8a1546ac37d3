package jetstream

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/reserved"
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
		if changed, ok := mapped(t.input, string(subject)); ok {
			return []byte(changed)
		}
	}
	return subject
}

// mapped is the subject that a transform makes of another one; false: it does not match,
// or what comes of it is nothing, or too long to be stored.
func mapped(t server.SubjectTransformer, subject string) (string, bool) {
	to, err := t.Match(subject)
	return to, err == nil && to != "" && len(to) <= machine.MaxSubject
}

// republish sends a message that was stored out again, as the stream asks for. A
// leaf does not get back what it publishes, so a stream that listens to the new
// subject gets the message here.
func (d *Door) republish(e *machine.Event) {
	st := d.streams[e.Stream.Incarnation()]
	if st == nil || st.transforms.republish == nil {
		return
	}
	m, ok := d.read(e.Location)
	if !ok {
		return
	}
	subject, ok := mapped(st.transforms.republish, string(m.Subject))
	if !ok || !server.IsValidPublishSubject(subject) || reserved.Destination([]byte(subject)) {
		return
	}
	out := Message{Subject: []byte(subject), Header: appendRepublished(nil, e, &m, st.transforms.headersOnly)}
	if !st.transforms.headersOnly {
		out.Payload = append([]byte(nil), m.Payload...)
	}
	d.bus.Publish(out.Subject, nil, out.Header, out.Payload)
	if d.account.Match(out.Subject) != nil {
		d.publishOwn(&out)
	}
}

// appendRepublished appends the headers of a republished message: its own, and
// what tells a client whether it missed one (ADR-28).
func appendRepublished(dst []byte, e *machine.Event, m *machine.Message, headersOnly bool) []byte {
	dst = appendDirectHeader(dst, e.Stream.Name(), m, machine.Stored{Seq: e.Seq, Stamp: e.Stamp})
	dst = appendNumberLine(dst, server.JSLastSequence, e.Previous)
	if headersOnly {
		dst = appendNumberLine(dst, server.JSMsgSize, uint64(len(m.Payload)))
	}
	return append(dst, crlf...)
}
