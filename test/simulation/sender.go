package simulation

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// senderMark is in the text of every message of a sender.
const senderMark = "/once/"

// sender publishes at one host without message IDs, has several messages in flight, and never repeats
// one. Only the forwarding of its member keeps its messages from being lost, repeated or reordered.
type sender struct {
	topic   *topic
	client  *client
	as      *publisher // for the checks of acknowledgements
	sent    map[string]*sending
	open    []openRequest
	last    *message // the newest of its messages in the stream
	padding int      // bytes after the text of each message

	// What came of its messages, and the longest that an acknowledgement took.
	acknowledged, failed int
	unanswered           int // of the failed ones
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

func (s *sender) send() *sending {
	w := s.topic.world
	m := &sending{number: len(s.sent) + 1}
	text, began := fmt.Sprintf("%s%s%d/%d", s.topic.name, senderMark, s.client.number, m.number), w.now
	s.sent[text] = m
	r := &request{subject: s.topic.name + ".once", payload: append([]byte(text), make([]byte, s.padding)...), publish: &publication{publisher: s.as, text: text}}
	r.answer = func(answer *outgoing) bool {
		var ack server.JSPubAckResponse
		switch {
		case answer == nil:
			s.unanswered++
		case answer.status() != "":
			w.checks.toldNotStored(m, text)
		case json.Unmarshal(answer.payload, &ack) != nil:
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
	if h := s.client.host; h != nil {
		s.open = append(s.open, openRequest{r, h.process})
	}
	s.client.ask(r, 5*second)
	return m
}

// openRequest is a message that a process may still owe a response.
type openRequest struct {
	*request
	at *process
}

// missing names a message that has got no response, although the process that took it still runs.
func (s *sender) missing() string {
	s.open = slices.DeleteFunc(s.open, func(r openRequest) bool { return r.heard || r.at != s.client.home.process })
	if len(s.open) == 0 {
		return ""
	}
	return fmt.Sprintf("%s has not responded to %q", s.client.home.name, s.open[0].publish.text)
}
