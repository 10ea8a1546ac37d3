package publish

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// PublishVerbatim adds a message for a stream that need not listen on its subject. No transform changes that subject. It
// is for a message that the stream has held before, and always sends a PubAck.
func (p *Publisher) PublishVerbatim(s *machine.Stream, m *frontend.Message) {
	header := p.publishedHeader(s, WithoutJob(m))
	if p.isTooLargeWithSender(m, header) {
		p.refusePublish(m.Reply, s, nil, server.NewJSStreamMessageExceedsMaximumError())
		return
	}
	size := len(header) + len(m.Payload)
	if !p.Admission.TakeMessageMemory(s, m.Subject, header) {
		p.Admission.Refused(frontend.OfMemory)
		p.refusePublish(m.Reply, s, nil, server.NewJSInsufficientResourcesError())
		return
	}
	if !p.admit(s, &frontend.Message{Subject: m.Subject}, frontend.DiskBytes(size, len(m.Subject)), m.Reply) {
		return
	}
	p.Batcher.MakeRoom(size + len(m.Subject) + frontend.CommandOverhead)
	p.Batcher.Builder().Publish(s.Incarnation(), m.Subject, header, m.Payload)
	p.NoteWrite(s)
	p.Batcher.WaitFor(frontend.Waiter{Completion: (*pubAckCompletion)(p)}, m.Reply)
}
