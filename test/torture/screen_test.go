package main

import (
	"testing"
	"time"

	"holdfast/internal/mqtt/packet"
)

func TestTheScreenFindsRepeatedDeliveriesAndReusedPacketIDs(t *testing.T) {
	publish := func(id string) *packet.Packet {
		return &packet.Packet{Type: packet.Publish, ID: 1, Payload: payload(id)}
	}
	release := &packet.Packet{Type: packet.PubRel, ID: 1}
	for name, c := range map[string]struct {
		packets []*packet.Packet
		isWrong bool
	}{
		"a repetition before the release": {packets: []*packet.Packet{publish("a"), publish("a"), release, release, publish("b")}},
		"a repetition after the release":  {packets: []*packet.Packet{publish("a"), release, publish("a")}, isWrong: true},
		"a packet ID that is in use":      {packets: []*packet.Packet{publish("a"), publish("b")}, isWrong: true},
	} {
		s := &screen{plantNetwork: &plantNetwork{now: func() time.Duration { return 0 }}, holding: map[uint16]int{}}
		for _, p := range c.packets {
			s.take(p)
		}
		if _, err := s.messages(func(sent) bool { return false }); (err != nil) != c.isWrong {
			t.Errorf("%s: %v", name, err)
		}
		if present, err := s.messages(func(sent) bool { return true }); err != nil || !present["a"] {
			t.Errorf("%s in a blackout: %v, %v", name, present, err)
		}
	}
}
