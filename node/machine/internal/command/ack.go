package command

import (
	"encoding/binary"
	"time"

	"holdfast/node/machine/internal/nanos"
	"holdfast/protocol"
)

// AckKind says how a client responded to a delivery.
type AckKind uint8

// The kinds of an Ack.
const (
	AckDone     AckKind = 1 // +ACK: processed
	AckNak      AckKind = 2 // -NAK: deliver again, after Delay
	AckTerm     AckKind = 3 // +TERM: never deliver again
	AckProgress AckKind = 4 // +WPI: the ack wait restarts
	// AckReturn: the delivery with that count reached no client. It does not count,
	// and the message is due again at once.
	AckReturn AckKind = 5
)

// Ack is the response to one delivery. Its three numbers are the tokens of the delivery's reply
// subject.
type Ack struct {
	Kind        AckKind
	StreamSeq   uint64
	ConsumerSeq uint64
	Deliveries  uint64
	Delay       int64 // nanoseconds until a nak'd message is due, at most 73 years; 0 and below: at once
}

// appendAcks encodes the body of an OpAcks.
func appendAcks(dst []byte, consumer Incarnation, acks []Ack) []byte {
	dst = consumer.append(dst)
	for i := range acks {
		a := &acks[i]
		dst = append(dst, byte(a.Kind))
		dst = binary.AppendUvarint(dst, a.StreamSeq)
		dst = binary.AppendUvarint(dst, a.ConsumerSeq)
		dst = binary.AppendUvarint(dst, a.Deliveries)
		dst = binary.AppendUvarint(dst, uint64(nanos.Span(time.Duration(a.Delay))))
	}
	return dst
}

// ReadAck decodes one ack of an OpAcks.
func ReadAck(r *protocol.Reader) Ack {
	a := Ack{Kind: AckKind(r.Byte()), StreamSeq: r.Uvarint(), ConsumerSeq: r.Uvarint(), Deliveries: r.Uvarint()}
	delay := r.Uvarint()
	if delay > nanos.MaxSpan || a.Kind < AckDone || a.Kind > AckReturn {
		r.Fail()
	}
	a.Delay = int64(delay)
	return a
}
