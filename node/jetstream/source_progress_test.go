package jetstream

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

func TestACopyThatFailsAtOneMessageIsStalledAndPauses(t *testing.T) {
	for _, remedy := range []string{"a better line", "a delete"} {
		s := newSites(t, true, server.StreamConfig{})
		attempts := 0
		s.carries = func(m *sent) bool {
			if m.payload == "large" {
				attempts++
			}
			return m.payload != "large"
		}
		s.copy.createStream(sourced(s.source()))
		s.origin.publish("r.a", "small")
		s.origin.publish("r.a", "large")
		s.wait(15 * time.Second)
		for range 1200 {
			s.wait(250 * time.Millisecond)
			if got := s.state(); !strings.Contains(got.Stalled, "the delivery was lost") {
				t.Fatalf("after %d attempts, the state is %+v", attempts, got)
			}
		}
		if attempts < 5 || attempts > 9 {
			t.Errorf("%d attempts in five minutes", attempts)
		}
		want := "1:r.a=small"
		if remedy == "a delete" {
			s.origin.deleteMessage("O", 2)
		} else {
			s.carries = nil
			want += " 2:r.a=large"
		}
		s.reconnect()
		s.copy.wantStored("S", want)
		if got := s.state(); got.Stalled != "" {
			t.Errorf("after %s, the state is %+v", remedy, got)
		}
	}
}

func TestACopyThatGetsOnlyHeartbeatsIsStalledWhileItHasABacklog(t *testing.T) {
	s := newSites(t, true, server.StreamConfig{})
	s.carries = func(m *sent) bool {
		m.header = strings.ReplaceAll(m.header, server.JSLastConsumerSeq, "Unknown")
		return m.payload != "withheld"
	}
	s.origin.publish("r.a", "withheld")
	s.copy.createStream(sourced(s.source()))
	s.wait(4 * time.Minute)
	if got := s.state(); !strings.Contains(got.Stalled, "only heartbeats") {
		t.Errorf("the state is %+v", got)
	}
	s.origin.deleteMessage("O", 1)
	s.wait(4 * time.Minute)
	if got := s.state(); got.Stalled != "" {
		t.Errorf("without a backlog, the state is %+v", got)
	}
}

func TestACopyIsStalledWhileItsOriginWithholdsAMessage(t *testing.T) {
	s := &sites{origin: newFixture(t, behindLeaf), copy: newFixture(t, behindLeaf)}
	s.origin.createStream(server.StreamConfig{Name: "O", Subjects: []string{"r.*"}})
	s.copy.createStream(sourced(s.source()))
	s.wait(5 * time.Second)
	s.origin.publish("r.a", strings.Repeat("x", leafMaxPayload+1))
	for range 8 {
		s.wait(35 * time.Second)
		if got := s.state(); !strings.Contains(got.Stalled, "withholds its message 1") || got.Lag != 1 {
			t.Fatalf("the state is %+v", got)
		}
	}
	s.origin.deleteMessage("O", 1)
	s.wait(35 * time.Second)
	if got := s.state(); got.Stalled != "" {
		t.Errorf("without the message, the state is %+v", got)
	}
}
