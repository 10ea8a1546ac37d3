package publish

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/serving/frontend"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// PublishVerbatim adds a message for a stream that need not listen on its subject. No transform changes that subject. It
// is for a message that the stream has held before, and always sends a PubAck.
func (p *Publisher) PublishVerbatim(s *machine.Stream, m *frontend.Message) {
	header := p.storedHeader(m.Header)
	size := len(header) + len(m.Payload)
	if p.Admission.Overloaded() || (p.Account.Outbox().Behind() && s.RepublishesIntoStream()) {
		p.Admission.Refused(frontend.OfQueue)
		p.refusePublish(m.Reply, s, []byte(wire.StatusTooManyRequests), server.NewJSStreamTooManyRequestsError())
		return
	}
	fits := p.Admission.TakeMessageMemory(s, m.Subject, header)
	lacking := frontend.OfMemory
	if fits {
		fits, lacking = p.Admission.TakeDiskFor(s, frontend.DiskBytes(size, len(m.Subject))), frontend.OfDisk
	}
	if !fits {
		p.Admission.Refused(lacking)
		p.refusePublish(m.Reply, s, nil, server.NewJSInsufficientResourcesError())
		return
	}
	p.Batcher.MakeRoom(size + len(m.Subject) + frontend.CommandOverhead)
	p.Batcher.Builder().Publish(s.Incarnation(), m.Subject, header, m.Payload)
	p.NoteWrite(s)
	p.Batcher.WaitFor(frontend.Waiter{Completion: (*pubAckCompletion)(p)}, m.Reply)
}
