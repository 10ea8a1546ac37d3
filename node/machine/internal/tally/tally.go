// Package tally counts what one log entry did for clients. It offers functions and no methods, because
// users see the type as machine.Tally.
package tally

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
)

// Tally counts what one entry did for clients. It serves monitoring, and is not part of the state.
// It leaves out the messages that mirrors and sources copy.
type Tally struct {
	Publishes      uint64             // messages that got a sequence
	PublishedBytes uint64             // of their subjects, headers and payloads
	Duplicates     uint64             // publishes that repeated a message ID
	Refusals       []*server.ApiError // of the rejected publishes
	Deliveries     uint64             // including Redeliveries
	Redeliveries   uint64
	Acks           [command.AckReturn + 1]uint64 // by AckKind
}

// Reset empties a tally.
func Reset(t *Tally) { *t = Tally{Refusals: t.Refusals[:0]} }

// Publish counts the result of a publish.
func Publish(t *Tally, message *command.Message, seq uint64, duplicate bool, refusal *server.ApiError) {
	switch {
	case refusal != nil:
		t.Refusals = append(t.Refusals, refusal)
	case duplicate:
		t.Duplicates++
	case seq > 0:
		t.Publishes++
		t.PublishedBytes += uint64(len(message.Subject) + len(message.Header) + len(message.Payload))
	}
}

// Delivery counts a message's delivery with that number, which is 1 the first time.
func Delivery(t *Tally, number uint64) {
	if t.Deliveries++; number > 1 {
		t.Redeliveries++
	}
}
