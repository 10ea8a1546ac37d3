package machine

import "github.com/nats-io/nats-server/v2/server"

// Tally counts what one entry did for clients. It serves monitoring, and is not part of the state.
// It leaves out the messages that mirrors and sources copy.
type Tally struct {
	Publishes      uint64             // messages that got a sequence
	PublishedBytes uint64             // of their subjects, headers and payloads
	Duplicates     uint64             // publishes that repeated a message ID
	Refusals       []*server.ApiError // of the rejected publishes
	Deliveries     uint64             // including Redeliveries
	Redeliveries   uint64
	Acks           [AckReturn + 1]uint64 // by AckKind
}

// countPublish counts the result of a publish.
func (t *Tally) countPublish(message *Message, result *Result) {
	switch {
	case result.Err != nil:
		t.Refusals = append(t.Refusals, result.Err)
	case result.Duplicate:
		t.Duplicates++
	case result.Seq > 0:
		t.Publishes++
		t.PublishedBytes += uint64(len(message.Subject) + len(message.Header) + len(message.Payload))
	}
}

// countDelivery counts a message's delivery with that number, which is 1 the first time.
func (t *Tally) countDelivery(number uint64) {
	if t.Deliveries++; number > 1 {
		t.Redeliveries++
	}
}
