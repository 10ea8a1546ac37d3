package packing

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

const messageBytes = 8 << 10

func (s *session) stream(config server.StreamConfig) machine.Incarnation {
	normal, err := machine.NormalizeStream(&config, machine.Limits{}, false)
	if err != nil {
		s.Fatal(err)
	}
	return s.log.Apply(func(b *machine.Batch) { b.CreateStream(normal) }).Slots[0].Stream.Incarnation()
}

// load publishes 40 messages a second to the streams in turn, and makes a checkpoint each second.
func (s *session) load(seconds int, streams ...machine.Incarnation) {
	for range seconds {
		for i := range 40 {
			s.log.Apply(func(b *machine.Batch) {
				b.Publish(streams[i%len(streams)], []byte("S"), nil, make([]byte, messageBytes))
				s.packer.Applied(len(b.Bytes()))
			})
		}
		s.log.Checkpoint()
		s.pass(time.Second)
	}
}

// unpacked returns the number of entries at the end of the log that packing has not reached.
func (s *session) unpacked() int { return int(s.log.Index + 1 - s.log.Store.Unpacked()) }

func TestMessagesThatLimitsWillSoonRemoveAreNotPacked(t *testing.T) {
	const ringBytes = 200 * messageBytes
	for name, c := range map[string]struct {
		config server.StreamConfig
		spared bool
	}{
		"max_bytes":    {server.StreamConfig{MaxBytes: ringBytes}, true},
		"max_msgs":     {server.StreamConfig{MaxMsgs: 200}, true},
		"max_age":      {server.StreamConfig{MaxAge: time.Minute}, true},
		"long max_age": {server.StreamConfig{MaxAge: 24 * time.Hour}, false},
		"not yet full": {server.StreamConfig{MaxBytes: 100 * ringBytes}, false},
		"compression":  {server.StreamConfig{MaxBytes: ringBytes, Compression: server.S2Compression}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSession(t)
			c.config.Name = "S"
			stream := s.stream(c.config)
			s.pass(time.Second)
			s.load(12, stream)
			if spared := s.unpacked() >= 190; spared != c.spared {
				t.Errorf("%d entries are unpacked", s.unpacked())
			}
			if padding := s.packer.padding(); (padding > 0) != c.spared {
				t.Errorf("frames may be kept with a padding of %v", padding)
			}
		})
	}
}

func TestPassingEntriesArePackedWhenTheyStayAfterAll(t *testing.T) {
	for name, change := range map[string]func(*session){
		"the load ends":  func(s *session) { s.pass(soon + time.Minute) },
		"space is short": func(s *session) { s.spare = 0; s.pass(10 * time.Second) },
		"another stream takes over": func(s *session) {
			s.load(8, s.stream(server.StreamConfig{Name: "OTHER"}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSession(t)
			ring := s.stream(server.StreamConfig{Name: "S", MaxMsgs: 200})
			s.pass(time.Second)
			s.load(12, ring)
			if s.unpacked() < 190 {
				t.Fatalf("only %d entries are unpacked", s.unpacked())
			}
			change(s)
			if s.unpacked() > 50 {
				t.Errorf("%d entries are still unpacked", s.unpacked())
			}
		})
	}
}
