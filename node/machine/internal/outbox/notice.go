package outbox

import (
	"encoding/binary"

	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// Kind is the state machine's type for the kinds of events. This package only stores the values.
type Kind interface{ ~uint8 }

// Notice describes a message that an event calls for: an advisory, a republished message, or the
// delivery of a push consumer. It has all that the leader needs to build the message, also after the
// stream or consumer of the event is gone. Which fields are set depends on Kind, as in the event.
type Notice[K Kind] struct {
	Number uint64 // rises within an outbox; 0 for a notice that is in none
	Kind   K
	// Time is the timestamp of the entry, and Serial the index of the event in it. Together with Kind
	// they identify the notice.
	Time   int64
	Serial uint32
	// Subject is that of the advisory, the deliver subject, or the destination pattern of republishing.
	Subject          string
	Stream, Consumer string
	// Text is the source pattern of republishing, the end of a pause in RFC 3339, the owner of a push
	// consumer, or an audited request: its subject, a space and its body.
	Text                                   string
	Seq, ConsumerSeq, Deliveries, Previous uint64
	Stamp                                  int64            // of the message
	Location                               command.Location // of the message; zero for an advisory
	HeadersOnly                            bool
	// ForSessions says that MQTT sessions get a republished message from this notice. It is false for a notice from below
	// level 11, whose message the broker has queued when it heard it.
	ForSessions bool
}

// The bits of a notice's flags in a checkpoint.
const (
	flagHeadersOnly = 1 << iota
	flagForSessions // from checkpoint.Version 13 on
)

// noticeBytes is about the RAM of a Notice without its texts.
const noticeBytes = 176

// cost is the notice's share of MaxBytes.
func (n *Notice[K]) cost() int { return noticeBytes + len(n.Subject) + len(n.Text) }

func (n *Notice[K]) texts() [4]*string {
	return [4]*string{&n.Subject, &n.Stream, &n.Consumer, &n.Text}
}

func (n *Notice[K]) numbers() [6]*uint64 {
	return [6]*uint64{&n.Number, &n.Seq, &n.ConsumerSeq, &n.Deliveries, &n.Previous, &n.Location.Index}
}

// append encodes the notice for a checkpoint. readNotice decodes it.
func (n *Notice[K]) append(dst []byte) []byte {
	var flags byte
	if n.HeadersOnly {
		flags |= flagHeadersOnly
	}
	if n.ForSessions {
		flags |= flagForSessions
	}
	dst = append(dst, byte(n.Kind), flags)
	for _, number := range n.numbers() {
		dst = binary.AppendUvarint(dst, *number)
	}
	for _, number := range [...]uint64{uint64(n.Time), uint64(n.Stamp), uint64(n.Serial), uint64(n.Location.Offset), uint64(n.Location.Size)} {
		dst = binary.AppendUvarint(dst, number)
	}
	for _, text := range n.texts() {
		dst = protocol.AppendText(dst, *text)
	}
	return dst
}

func readNotice[K Kind](r *protocol.Reader) Notice[K] {
	kind, flags := r.Byte(), r.Byte()
	n := Notice[K]{Kind: K(kind), HeadersOnly: flags&flagHeadersOnly != 0, ForSessions: flags&flagForSessions != 0}
	for _, number := range n.numbers() {
		*number = r.Uvarint()
	}
	n.Time, n.Stamp = int64(r.Uvarint()), int64(r.Uvarint())
	n.Serial, n.Location.Offset, n.Location.Size = uint32(r.Uvarint()), uint32(r.Uvarint()), uint32(r.Uvarint())
	for _, text := range n.texts() {
		*text = string(r.Bytes(r.Uvarint()))
	}
	return n
}
