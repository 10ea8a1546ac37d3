package httpapi

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// An administrator retries a message or gives it up in the place of its worker, with a nak or a term. JetStream confirms
// these even if they have no effect. So each action reads the effect from this node's state before it responds.

// effectPoll is the pause between two looks at this node's state.
const effectPoll = 20 * time.Millisecond

// delivery is the state of one message at a consumer.
type delivery struct {
	machine.Unacked // zero unless the message awaits its ack
	isOldest        bool
	isLetter        bool // it was given up, and has no copy yet
	isCopied        bool // its dead letter was stored since the first look at it

	created      time.Time // of the consumer; zero if there is none
	nextSeq      uint64
	maxDeliver   int
	acksEarlier  bool
	letters      machine.DeadLetters
	letterStream string
}

func deliveryOf(c *machine.Consumer, seq uint64) (d delivery) {
	if c == nil {
		return d
	}
	d = delivery{
		created: c.Created(), nextSeq: c.NextSeq(), maxDeliver: c.Config().MaxDeliver, acksEarlier: c.Config().AckPolicy != server.AckExplicit,
		letters: c.DeadLetters(), letterStream: letterStream(c),
	}
	_, d.isLetter = c.Letter(seq)
	d.isCopied = c.WatchLetter(seq)
	if found := c.Unacked(seq, 1); len(found) > 0 && found[0].Seq == seq {
		d.Unacked, d.isOldest = found[0], c.Unacked(1, 1)[0].Seq == seq
	}
	return d
}

func (d *delivery) awaitsAck() bool { return d.Seq != 0 }

// nearsLastDelivery reports whether the last attempt is about to begin by itself. A nak could arrive after that, and
// would give the message up.
func (d *delivery) nearsLastDelivery() bool {
	const soon = 2 * time.Second
	return d.Deliveries+1 == uint64(d.maxDeliver) && !d.Due.IsZero() && time.Until(d.Due) < soon
}

// awaitDelivery returns the first state of a message that meets a condition.
func awaitDelivery(r *request, seq uint64, meets func(delivery) bool) (delivery, error) {
	stream, consumer := r.name("stream"), r.name("consumer")
	read := func(a *machine.Account) delivery { return deliveryOf(a.Consumer(stream, consumer), seq) }
	return poll(r, context.DeadlineExceeded, read, meets)
}

// currentDelivery returns the message that the query names, once this node knows of all of the leader's deliveries.
// It changes nothing, so its error says so.
func currentDelivery(r *request) (seq uint64, d delivery, err error) {
	seq, err = parseNumber("seq", r.query("seq"), 1, math.MaxInt64)
	if err != nil {
		return 0, d, err
	}
	c, err := consumerInfo(r, r.name("stream"), r.name("consumer"))
	if err == nil {
		d, err = awaitDelivery(r, seq, func(d delivery) bool { return d.created.Equal(c.Created) && d.nextSeq > c.Delivered.Consumer })
	}
	if err != nil {
		return 0, d, r.api.explain(err, false)
	}
	return seq, d, nil
}

// respondTo sends a response to a delivery, and returns when the leader has applied it.
func respondTo(r *request, d delivery, response string) error {
	// It takes the form that the worker has, because the short one may reach a namesake at a linked site.
	prefix, err := inspect(r, func(a *machine.Account) string { return r.api.AckPrefix(a.Name()) })
	if err != nil {
		return err
	}
	if prefix == "" {
		return notAwaited(d.Seq)
	}
	subject := fmt.Sprintf("%s%s.%s.%d.%d.%d.%d.0", prefix, r.name("stream"), r.name("consumer"), d.Deliveries, d.Seq, d.ConsumerSeq, d.Stamp)
	_, err = r.Request(subject, []byte(response))
	return err
}

func notAwaited(seq uint64) error {
	return failf(http.StatusConflict, "the consumer awaits no ack for message %d; it was acknowledged, given up or removed, or is not delivered yet", seq)
}

// handled is the response to an action on a message.
type handled struct {
	Seq uint64 `json:"seq"`
	// DeadLetterStream has the copy of a message that was given up.
	DeadLetterStream string `json:"dead_letter_stream,omitempty"`
}

// retryMessage ends the wait of a message, so that the next free worker gets it.
func retryMessage(r *request) (any, error) {
	seq, before, err := currentDelivery(r)
	switch {
	case err != nil:
		return nil, err
	case !before.awaitsAck():
		return nil, notAwaited(seq)
	case before.maxDeliver > 0 && before.Deliveries >= uint64(before.maxDeliver):
		return nil, failf(http.StatusConflict, "message %d has reached max_deliver, so a retry would give it up; raise max_deliver first", seq)
	case before.IsDue: // a nak could only hit the next delivery
		return handled{Seq: seq}, nil
	}
	ended := func(d delivery) bool { return !d.awaitsAck() || d.IsDue || d.Deliveries > before.Deliveries }
	after := before
	if before.nearsLastDelivery() { // the wait ends by itself, unless the worker extends it, which also makes a nak safe
		after, err = awaitDelivery(r, seq, func(d delivery) bool { return ended(d) || d.Due.After(before.Due) })
	}
	if err == nil && !ended(after) {
		err = respondTo(r, before, string(server.AckNak)+" 0s") // a plain nak would wait for holdfast.nak_delay
	}
	if err == nil {
		after, err = awaitDelivery(r, seq, ended)
	}
	if err != nil {
		return nil, err
	}
	delivered := after.created.Equal(before.created) && after.nextSeq > before.nextSeq // a quick worker is done already
	if !after.awaitsAck() && !delivered {
		return nil, notAwaited(seq)
	}
	return handled{Seq: seq}, nil
}

// giveUpMessage moves a message to its consumer's dead letters.
func giveUpMessage(r *request) (any, error) {
	seq, before, err := currentDelivery(r)
	switch {
	case err != nil:
		return nil, err
	case before.isLetter: // an earlier request has given it up
	case !before.awaitsAck():
		return nil, notAwaited(seq)
	case before.letters.Subject == "":
		return nil, failf(http.StatusConflict, "the consumer has no dead letters, so message %d would be lost; set %s in its metadata", seq, machine.DeadLetterKey)
	case before.letterStream == "":
		return nil, failf(http.StatusConflict, "no stream stores the consumer's dead letters; create one for the subject %q", before.letters.Subject)
	case before.acksEarlier && !before.isOldest:
		return nil, failf(http.StatusConflict, "giving up message %d would acknowledge the earlier ones, because of the consumer's ack_policy; begin with the oldest", seq)
	default:
		err = respondTo(r, before, string(server.AckTerm)+" given up by an administrator")
	}
	if err != nil {
		return nil, err
	}
	after, err := awaitDelivery(r, seq, func(d delivery) bool { return !d.awaitsAck() && (!d.isLetter || d.letters.Obstacle != "") })
	switch {
	case err != nil:
		return nil, err
	case after.isLetter:
		return nil, failf(http.StatusConflict, "message %d is given up, but stays in its stream until its dead letter can be stored: %s", seq, after.letters.Obstacle)
	case !after.isCopied:
		return nil, notAwaited(seq)
	}
	return handled{Seq: seq, DeadLetterStream: after.letterStream}, nil
}
