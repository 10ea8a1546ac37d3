package simulation

import (
	"fmt"
	"time"

	"github.com/nats-io/stan.go/pb"

	"holdfast/internal/stan/stanmap"
	"holdfast/node/member"
)

// hasStreaming reports whether the run of a seed has clients of NATS Streaming. The small seeds have
// none, because tests rely on what their runs come to.
func hasStreaming(seed uint64) bool { return seed > 100 && seed%5 == 0 }

// streaming is the clients of NATS Streaming: publishers, which never repeat a message, and the members
// of a durable queue group. One channel keeps everything, and the other expires again and again.
type streaming struct {
	world    *world
	sessions []*stanSession
	next     int
	acked    []string          // the texts in the channel "kept" that are acknowledged and not delivered yet
	texts    map[uint64]string // as delivered, by sequence
	seqs     map[string]uint64
}

// stanSession is one client. It connects again only if it never heard the response to its subscription.
type stanSession struct {
	*streaming
	client   *client
	id       string
	ackInbox string // empty until it has subscribed
	done     int    // publishes that were acknowledged since the faults ended
}

// streamingOptions returns the options of a member's front end, or nil.
func (w *world) streamingOptions() *member.Streaming {
	if !w.plan.streaming {
		return nil
	}
	settings, brief := stanmap.DefaultSettings(), 300*time.Millisecond
	settings.ClusterID, settings.HeartbeatInterval, settings.HeartbeatTimeout, settings.HeartbeatFailCount = "id", time.Second, time.Second, 1000
	settings.Channels = map[string]stanmap.Overrides{"brief": {MaxInactivity: &brief}}
	return &member.Streaming{Settings: &settings}
}

func newStreaming(w *world) *streaming {
	all := &streaming{world: w, texts: map[uint64]string{}, seqs: map[string]uint64{}}
	if w.allowed != nil {
		w.allowed.MaxStreams += 2
	}
	for range 3 {
		s := &stanSession{streaming: all, client: w.newClient(nil)}
		all.sessions = append(all.sessions, s)
		w.after(w.between(0, second), s.connect)
		w.after(second, s.work)
	}
	return all
}

type protobuf interface {
	Marshal() ([]byte, error)
	Unmarshal([]byte) error
}

// ask sends a request once, and tells done whether a response came.
func (s *stanSession) ask(subject string, message, response protobuf, done func(answered bool)) {
	payload, _ := message.Marshal()
	s.client.ask(&request{subject: subject, payload: payload, answer: func(m *outgoing) bool {
		if m == nil || m.status() != "" {
			s.world.after(200*millisecond, func() { done(false) })
		} else {
			done(response.Unmarshal(m.payload) == nil)
		}
		return true
	}}, 2*second)
}

func (s *stanSession) connect() {
	s.next++
	s.id = fmt.Sprint("c", s.next)
	heartbeats := s.client.listen(func(m *outgoing) { s.client.tell(m.reply, nil) })
	var connected pb.ConnectResponse
	s.ask("_STAN.discover.id", &pb.ConnectRequest{ClientID: s.id, ConnID: []byte(s.id), HeartbeatInbox: heartbeats, Protocol: 1}, &connected, func(answered bool) {
		if !answered || connected.Error != "" {
			s.connect()
			return
		}
		var subscribed pb.SubscriptionResponse
		s.ask(connected.SubRequests, &pb.SubscriptionRequest{
			ClientID: s.id, Subject: "kept", QGroup: "q", DurableName: "d", Inbox: s.client.listen(s.receive),
			MaxInFlight: 32, AckWaitInSecs: 1, StartPosition: pb.StartPosition_First,
		}, &subscribed, func(bool) {
			if s.ackInbox = subscribed.AckInbox; s.ackInbox == "" {
				s.close()
			}
		})
	})
}

// close ends a session that may have a subscription, and begins the next.
func (s *stanSession) close() {
	s.ask("_STAN.close.id", &pb.CloseRequest{ClientID: s.id}, &pb.CloseResponse{}, func(answered bool) {
		if answered {
			s.connect()
		} else {
			s.close()
		}
	})
}

func (s *stanSession) receive(out *outgoing) {
	var m pb.MsgProto
	if err := m.Unmarshal(out.payload); err != nil {
		s.world.fail("a delivery of NATS Streaming cannot be read: %v", err)
	}
	text := string(m.Data)
	if known, seq := s.texts[m.Sequence], s.seqs[text]; !s.world.plan.disaster && (known != "" && known != text || seq != 0 && seq != m.Sequence) {
		s.world.fail("NATS Streaming delivers %q as %d; it was %d, and that sequence was %q", text, m.Sequence, seq, known)
	}
	s.texts[m.Sequence], s.seqs[text] = text, m.Sequence
	if ack, _ := (&pb.Ack{Subject: m.Subject, Sequence: m.Sequence}).Marshal(); s.ackInbox != "" {
		s.client.tell(s.ackInbox, ack)
	}
}

func (s *stanSession) work() {
	w := s.world
	if w.clients.quiet && s.done >= lastSteps {
		return
	}
	w.after(w.often(20*millisecond, second), s.work)
	if s.ackInbox == "" {
		return
	}
	s.next++
	channel, text := "kept", fmt.Sprint("m", s.next)
	if w.chance(0.1) {
		channel = "brief"
	}
	var ack pb.PubAck
	s.ask("_STAN.pub.id."+channel, &pb.PubMsg{ConnID: []byte(s.id), Guid: text, Subject: channel, Data: []byte(text)}, &ack, func(answered bool) {
		switch {
		case ack.Error == "stan: invalid publish request" && !w.plan.disaster:
			w.fail("lost: NATS Streaming has forgotten the client %s", s.id)
		case !answered || ack.Error != "" || channel != "kept":
		default:
			w.checks.saw("message of NATS Streaming was acknowledged")
			if s.acked = append(s.acked, text); w.clients.quiet {
				s.done++
			}
		}
	})
}

// missing says what the clients still wait for. A disaster may have lost them.
func (s *streaming) missing() string {
	if s.world.plan.disaster {
		return ""
	}
	for _, session := range s.sessions {
		if session.done < lastSteps {
			return fmt.Sprintf("the client %s of NATS Streaming has %d publishes acknowledged", session.id, session.done)
		}
	}
	for ; len(s.acked) > 0; s.acked = s.acked[1:] {
		if s.seqs[s.acked[0]] == 0 {
			return fmt.Sprintf("NATS Streaming has acknowledged %q and not delivered it", s.acked[0])
		}
	}
	return ""
}
