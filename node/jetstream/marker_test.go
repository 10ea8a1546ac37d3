package jetstream

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/publish"
)

// TestMarkersTakeThePlaceOfTheLast: earlier messages of a subject just end, the
// last leaves a marker, and the marker ends without another one.
func TestMarkersTakeThePlaceOfTheLast(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "A", Subjects: []string{"a.>"}, MaxAge: 3 * time.Second, SubjectDeleteMarkerTTL: time.Second})
	f.fill("a.x", 2)
	f.fill("a.y", 1)
	f.wait(3100 * time.Millisecond)
	state := f.machine.Stream("A").State()
	if state.Msgs != 2 || state.FirstSeq != 4 || state.LastSeq != 5 {
		t.Fatalf("state %+v, want the two markers", state)
	}
	for _, subject := range []string{"a.x", "a.y"} {
		stored, ok := f.machine.Stream("A").Last(subject)
		m, read := f.door.env.Reader.Read(stored.Location)
		want := "NATS/1.0\r\nNats-Marker-Reason: MaxAge\r\nNats-TTL: 1s\r\nNats-Rollup: sub\r\n\r\n"
		if !ok || !read || string(m.Header) != want || len(m.Payload) > 0 {
			t.Errorf("last of %s: %q", subject, m.Header)
		}
	}
	f.wait(1100 * time.Millisecond)
	if state := f.machine.Stream("A").State(); state.Msgs != 0 || state.LastSeq != 5 {
		t.Errorf("state %+v, want no more markers", state)
	}
}

// TestShortTimesToLiveAreRaised: a message must outlive the marker before it.
func TestShortTimesToLiveAreRaised(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "A", Subjects: []string{"a.>"}, SubjectDeleteMarkerTTL: time.Minute})
	f.publishWith("a.x", "NATS/1.0\r\nNats-TTL: 5s\r\nOther: x\r\n\r\n", "")
	stored, _ := f.machine.Stream("A").Last("a.x")
	if m, _ := f.door.env.Reader.Read(stored.Location); string(m.Header) != "NATS/1.0\r\nOther: x\r\nNats-TTL: 60\r\n\r\n" {
		t.Errorf("header %q", m.Header)
	}
}

// TestMarkersInAFullStream: where new messages are refused for want of room, messages end
// all the same.
func TestMarkersInAFullStream(t *testing.T) {
	f := newFixture(t)
	config := server.StreamConfig{Name: "A", Subjects: []string{"a"}, Discard: server.DiscardNew, MaxMsgs: 1, AllowMsgTTL: true, SubjectDeleteMarkerTTL: time.Second}
	f.createStream(config)
	f.publishWith("a", "NATS/1.0\r\nNats-TTL: 1s\r\n\r\n", "")
	f.wait(1100 * time.Millisecond)
	if state := f.machine.Stream("A").State(); state.Msgs != 1 || state.LastSeq != 2 {
		t.Errorf("state %+v, want a marker", state)
	}
	f.wait(2 * time.Second)
	if state := f.machine.Stream("A").State(); state.Msgs != 0 {
		t.Errorf("state %+v, want nothing", state)
	}
}

// TestMarkersThatAreTooLarge: messages end without one where it is larger than they may be,
// also when they are more than one round ends.
func TestMarkersThatAreTooLarge(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "A", Subjects: []string{"a.>"}, MaxMsgSize: 64, MaxAge: 3 * time.Second, SubjectDeleteMarkerTTL: time.Second})
	for i := range publish.EndsAtOnce + 10 {
		f.send(fmt.Sprint("a.", i), "", "", "x")
	}
	f.wait(3200 * time.Millisecond)
	if state := f.machine.Stream("A").State(); state.Msgs != 0 || state.LastSeq != publish.EndsAtOnce+10 {
		t.Errorf("state %+v, want nothing", state)
	}
}

// TestRefusedMarkersAreRare: a sealed stream takes none, also while other messages of it end.
func TestRefusedMarkersAreRare(t *testing.T) {
	f := newFixture(t)
	config := server.StreamConfig{Name: "A", Subjects: []string{"a", "b"}, AllowMsgTTL: true, SubjectDeleteMarkerTTL: time.Second}
	f.createStream(config)
	f.publishWith("a", "NATS/1.0\r\nNats-TTL: 5s\r\n\r\n", "")
	for range 100 {
		f.publishWith("b", "NATS/1.0\r\nNats-TTL: 5s\r\n\r\n", "")
		f.wait(20 * time.Millisecond)
	}
	config.Storage, config.Sealed = server.FileStorage, true
	if r := call[server.JSApiStreamUpdateResponse](f, "STREAM.UPDATE.A", config); r.Error != nil {
		t.Fatal(r.Error)
	}
	before := len(f.node.entries)
	f.wait(10 * time.Second)
	if n := len(f.node.entries) - before; n == 0 || n > 10 {
		t.Errorf("%d entries in ten seconds", n)
	}
}

// TestMarkersAreProposedOnce: the log stands still for a while.
func TestMarkersAreProposedOnce(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "A", Subjects: []string{"a"}, MaxAge: 3 * time.Second, SubjectDeleteMarkerTTL: time.Second})
	f.fill("a", 1)
	before := len(f.node.entries)
	f.stall(10 * time.Minute)
	if n, queued := len(f.node.entries)-before, f.door.env.Batcher.Builder().Slots(); n != 1 || queued != 0 {
		t.Errorf("%d entries, and %d commands that wait", n, queued)
	}
	f.run()
	if state := f.machine.Stream("A").State(); state.Msgs != 1 || state.LastSeq != 2 {
		t.Errorf("state %+v, want a marker", state)
	}
}

// TestNobodyLooksForEndsTooEarly: a stream is looked at when its first message ends, and
// again when others are stored or its configuration changes.
func TestNobodyLooksForEndsTooEarly(t *testing.T) {
	f := newFixture(t)
	config := server.StreamConfig{Name: "A", Storage: server.FileStorage, Subjects: []string{"a.>"}, AllowMsgTTL: true, SubjectDeleteMarkerTTL: time.Second}
	f.createStream(config)
	s := f.machine.Stream("A")
	calm := func() time.Duration {
		st := f.peek("publisher", "marking").MapIndex(reflect.ValueOf(s.Incarnation()))
		return time.Duration(st.Elem().FieldByName("nextEndAt").Int() - f.node.now)
	}
	f.wait(time.Second)
	if calm() < 24*time.Hour {
		t.Errorf("an empty stream is looked at in %v", calm())
	}
	f.publishWith("a.x", "NATS/1.0\r\nNats-TTL: 1h\r\n\r\n", "")
	f.wait(time.Second)
	if calm() < 59*time.Minute || calm() > time.Hour {
		t.Errorf("looked at in %v, want an hour", calm())
	}
	f.publishWith("a.y", "NATS/1.0\r\nNats-TTL: 5s\r\n\r\n", "")
	f.wait(5100 * time.Millisecond)
	if stored, _ := s.Last("a.y"); stored.Seq != 3 {
		t.Errorf("the last message of a.y is %d, want its marker", stored.Seq)
	}
	f.wait(2 * time.Second)
	config.MaxAge = time.Minute
	if r := call[server.JSApiStreamUpdateResponse](f, "STREAM.UPDATE.A", config); r.Error != nil {
		t.Fatal(r.Error)
	}
	f.wait(time.Minute)
	if stored, _ := s.Last("a.x"); stored.Seq == 1 {
		t.Error("the message stays although it is too old now")
	}
}
