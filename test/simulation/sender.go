package simulation

import (
	"encoding/json"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
)

// senderMark is in the text of every message of a sender.
const senderMark = "/once/"

// sender publishes at one host without message IDs, has several messages in flight, and never repeats
// one. Only the forwarding of its member keeps its messages from being lost, repeated or reordered.
type sender struct {
	topic  *topic
	client *client
	as     *publisher // for the checks of acknowledgements
	sent   map[string]*sending
	last   *message // the newest of its messages in the stream

	// What came of its messages, and the longest that an acknowledgement took.
	acknowledged, failed int
	slowest              int64
}

// sending is one message of a sender.
type sending struct {
	number  int
	refused bool // its client was told that it is not stored
	stored  bool
}

func newSender(t *topic, home *host) *sender {
	s := &sender{topic: t, client: t.world.newClient(home), as: &publisher{topic: t}, sent: map[string]*sending{}}
	t.world.after(t.world.between(0, second), s.work)
	return s
}

func (s *sender) work() {
	w := s.topic.world
	if w.clients.quiet {
		return
	}
	for range 1 + w.random.IntN(3) {
		s.send()
	}
	w.after(w.often(2*millisecond, second), s.work)
}

func (s *sender) send() {
	w := s.topic.world
	m := &sending{number: len(s.sent) + 1}
	text, began := fmt.Sprintf("%s%s%d/%d", s.topic.name, senderMark, s.client.number, m.number), w.now
	s.sent[text] = m
	r := &request{subject: s.topic.name + ".once", payload: []byte(text), publish: &publication{publisher: s.as, text: text}}
	r.answer = func(answer *outgoing) bool {
		var ack server.JSPubAckResponse
		switch {
		case answer != nil && answer.status() != "":
			w.checks.toldNotStored(m, text)
		case answer == nil || json.Unmarshal(answer.payload, &ack) != nil:
		case ack.Error == nil:
			s.acknowledged++
			s.slowest = max(s.slowest, w.now-began)
			return true
		case ack.Error.ErrCode == uint16(server.JSClusterNotAvailErr):
			w.checks.saw("forwarded message had an unknown outcome")
		default:
			w.checks.toldNotStored(m, text)
		}
		s.failed++
		return true
	}
	s.client.ask(r, 5*second)
}
