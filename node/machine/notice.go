package machine

import (
	"encoding/binary"
	"strings"
	"time"

	"holdfast/node/machine/internal/wildcard"
	"holdfast/protocol"
)

// Notice describes a message that an event calls for: an advisory, a republished message, or the
// delivery of a push consumer. It has all that the leader needs to build the message, also after the
// stream or consumer of the event is gone. Which fields are set depends on Kind, as in the Event.
type Notice struct {
	Number uint64 // rises within an outbox; 0 for a notice that is in none
	Kind   EventKind
	// Time is the timestamp of the entry, and Serial the index of the event in it. Together with Kind
	// they identify the notice.
	Time   int64
	Serial uint32
	// Subject is that of the advisory, the deliver subject, or the destination pattern of republishing.
	Subject          string
	Stream, Consumer string
	// Text is the source pattern of republishing, the end of a pause in RFC 3339, or an audited
	// request: its subject, a space and its body.
	Text                                   string
	Seq, ConsumerSeq, Deliveries, Previous uint64
	Stamp                                  int64    // of the message
	Location                               Location // of the message; zero for an advisory
	HeadersOnly                            bool
}

// The subjects of advisories decide which events enter an outbox, so they are part of the log format.
const (
	advisoryPrefix = "$JS.EVENT.ADVISORY."
	auditSubject   = advisoryPrefix + "API"
)

// advisoryOf returns the part of an advisory's subject that follows advisoryPrefix and precedes the
// names. It returns "" for an event without an advisory.
func advisoryOf(kind EventKind) string {
	switch kind {
	case EventStreamCreated:
		return "STREAM.CREATED."
	case EventStreamUpdated:
		return "STREAM.UPDATED."
	case EventStreamDeleted:
		return "STREAM.DELETED."
	case EventConsumerCreated:
		return "CONSUMER.CREATED."
	case EventConsumerDeleted:
		return "CONSUMER.DELETED."
	case EventConsumerPaused:
		return "CONSUMER.PAUSE."
	case EventMaxDeliveries:
		return "CONSUMER.MAX_DELIVERIES."
	case EventTerminated:
		return "CONSUMER.MSG_TERMINATED."
	}
	return ""
}

// Notices yields the notices of the event with that index, whether or not a stream stores them.
func (r *Results) Notices(index int, yield func(Notice)) {
	e := &r.Events[index]
	n := Notice{
		Kind: e.Kind, Time: r.Stamp, Serial: uint32(index), Seq: e.Seq, ConsumerSeq: e.ConsumerSeq,
		Deliveries: e.Deliveries, Previous: e.Previous, Stamp: e.Stamp, Location: e.Location,
	}
	if e.Stream != nil {
		n.Stream = e.Stream.Name()
	}
	if e.Consumer != nil {
		n.Consumer = e.Consumer.Name()
	}
	switch {
	case e.Kind == EventAudit:
		n.Subject, n.Text = auditSubject, e.Text
		yield(n)
	case e.Kind == EventRelayed:
		n.Subject, n.HeadersOnly = e.Consumer.config.DeliverSubject, e.Consumer.config.HeadersOnly
		yield(n)
	case e.Kind == EventRepublish && e.Stream.config.RePublish != nil:
		to := e.Stream.config.RePublish
		n.Subject, n.Text, n.HeadersOnly = to.Destination, to.Source, to.HeadersOnly
		yield(n)
	case advisoryOf(e.Kind) != "":
		yield(n.advisory(e.Kind, e.Consumer))
		if e.Kind == EventConsumerCreated && e.Consumer.PausedUntil() > r.Stamp {
			yield(n.advisory(EventConsumerPaused, e.Consumer))
		}
	}
}

// advisory completes a notice for an advisory of that kind.
func (n Notice) advisory(kind EventKind, c *Consumer) Notice {
	n.Kind = kind
	if c == nil {
		n.Subject = advisoryPrefix + advisoryOf(kind) + n.Stream
		return n
	}
	n.Subject = advisoryPrefix + advisoryOf(kind) + n.Stream + "." + n.Consumer
	if until := c.config.PauseUntil; kind == EventConsumerPaused && until != nil {
		n.Text = until.Format(time.RFC3339Nano)
	}
	return n
}

// republishedPattern returns a pattern that covers every subject which a destination of republishing
// can yield. The machine must not run the transform itself, which is the NATS server's code.
func republishedPattern(destination string) string {
	tokens := strings.Split(destination, ".")
	for i, token := range tokens {
		_, function, isFunction := strings.Cut(token, "{{")
		switch name, _, _ := strings.Cut(function, "("); {
		case !isFunction:
			if len(token) > 1 && token[0] == '$' && strings.Trim(token[1:], "+-0123456789") == "" {
				tokens[i] = wildcard.AnyToken
			}
		case yieldsOneToken(strings.ToLower(strings.Trim(name, " \t"))):
			tokens[i] = wildcard.AnyToken
		default:
			return strings.Join(append(tokens[:i], wildcard.AnyTail), ".")
		}
	}
	return strings.Join(tokens, ".")
}

func yieldsOneToken(function string) bool {
	return function == "wildcard" || function == "partition" || function == "left" || function == "right" || function == "random"
}

// noticeBytes is about the RAM of a Notice without its texts.
const noticeBytes = 176

// cost is the notice's share of MaxOutboxBytes.
func (n *Notice) cost() int { return noticeBytes + len(n.Subject) + len(n.Text) }

func (n *Notice) texts() [4]*string { return [4]*string{&n.Subject, &n.Stream, &n.Consumer, &n.Text} }

func (n *Notice) numbers() [6]*uint64 {
	return [6]*uint64{&n.Number, &n.Seq, &n.ConsumerSeq, &n.Deliveries, &n.Previous, &n.Location.Index}
}

// append encodes the notice for a checkpoint. readNotice decodes it.
func (n *Notice) append(dst []byte) []byte {
	headersOnly := byte(0)
	if n.HeadersOnly {
		headersOnly = 1
	}
	dst = append(dst, byte(n.Kind), headersOnly)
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

func readNotice(r *protocol.Reader) Notice {
	n := Notice{Kind: EventKind(r.Byte()), HeadersOnly: r.Byte() == 1}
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
