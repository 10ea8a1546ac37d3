package publish

import (
	"bytes"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/counter"
	"holdfast/node/machine"
)

// increment is a client's message for a counter.
type increment struct {
	message frontend.Message // as it arrived
	value   string           // the counter's value after this increment
	total   *counter.Total   // nil if the machine will refuse the message
}

// increment proposes a client's message for a counter stream.
func (p *Publisher) increment(s *machine.Stream, m *frontend.Message, subject, header, reply []byte) {
	sum, apiErr := p.counters.Add(s, subject, header, m.Payload)
	if apiErr != nil {
		p.reject(reply, s, apiErr)
		return
	}
	i := &increment{message: frontend.Message{Subject: bytes.Clone(m.Subject), Reply: bytes.Clone(reply), Header: bytes.Clone(m.Header), Payload: bytes.Clone(m.Payload)}, value: sum.Value}
	if sum.Total.Broken() {
		sum.Total.RunLater(p.keepIncrement(i))
		return
	}
	p.Batcher.MakeRoom(sum.Size() + len(subject) + 2*frontend.CommandOverhead)
	p.counters.AddToBatch(s, subject, &sum)
	i.total = sum.Total
	p.Batcher.WaitFor(frontend.Waiter{Completion: (*incrementCompletion)(p), Ref: i}, reply)
	p.NoteWrite(s)
}

// keepIncrement keeps the current message, and returns a function that publishes it again.
func (p *Publisher) keepIncrement(i *increment) (retry func()) {
	requests := p.Requests
	ticket := requests.Keep()
	return func() {
		requests.Resume(ticket, i.message.Reply, func() {
			if !p.handsOver(&i.message) {
				p.Publish(&i.message)
			}
		})
	}
}

func (p *Publisher) acknowledgeIncrement(i *increment, result *machine.Result) {
	if len(i.message.Reply) > 0 {
		p.sendPubAck(i.message.Reply, result, i.value)
	}
}
