package simulation

import (
	"math"
	"slices"

	"holdfast/internal/mqtt/packet"
	mqttdevice "holdfast/node/mqtt/broker/device"
)

// socket is the TCP connection of an MQTT device to one process. For the broker it is a device.Link.
type socket struct {
	device  *device
	process *process
	number  int // among the connections of its device, from 1
	login   mqttdevice.Login

	toBroker, toDevice int64 // when the last packet arrives
	cost               int   // of the packets that the broker has not released
	accepted           bool  // the device has got its CONNACK
	closed             bool  // by the broker
	isLocal            bool  // its member had no leader at the CONNACK, so its will is not stored
}

// isOpen reports whether the broker still has the connection.
func (s *socket) isOpen() bool { return !s.closed && s.process.host.process == s.process }

// input passes an event to the broker, behind the earlier ones.
func (s *socket) input(in mqttdevice.Input) {
	w := s.device.world
	in.Link = s
	s.toBroker = max(s.toBroker, w.now+w.often(20*microsecond, 2*millisecond))
	w.at(s.toBroker, func() {
		s.process.put(mailMessage, func() {
			s.cost += in.Cost
			s.process.member.HandleDevice("", &in)
		})
	})
}

func (s *socket) write(p packet.Packet) {
	s.input(mqttdevice.Input{Kind: mqttdevice.Received, Packet: p, Cost: 1})
}

// output lets something reach the device, unless that has given up the connection.
func (s *socket) output(arrive func()) {
	w := s.device.world
	s.toDevice = max(s.toDevice, w.now+w.often(20*microsecond, 5*millisecond))
	w.at(s.toDevice, func() {
		if s.device.socket == s {
			arrive()
		}
	})
}

func (s *socket) Send(packets []byte) (full bool) {
	w := s.device.world
	if s.closed {
		w.fail("the broker sends to a connection of %s that it has closed", s.device.id)
	}
	w.trace.bytes(w.now, packets)
	for rest := slices.Clone(packets); len(rest) > 0; {
		var p packet.Packet
		size, err := packet.Length(rest)
		if err == nil {
			err = packet.Decode(s.device.version, rest[:size], &p)
		}
		if err != nil {
			w.fail("%s cannot decode %x: %v", s.device.id, rest, err)
		}
		rest = rest[size:]
		// Only MQTT 5 tells this reason from an exceeded quota.
		if p.Reason == packet.ServerUnavailable && s.device.version == packet.V5 {
			w.fail("%s is refused for a passing cause, and may never dial again", s.device.id)
		}
		if p.Type == packet.ConnAck {
			status, _ := s.process.member.Raft()
			s.isLocal = status.Leader.Name == ""
		}
		s.output(func() { s.device.receive(&p) })
	}
	full = s.device.restless && w.chance(0.02)
	if full {
		w.after(w.often(millisecond, 300*millisecond), func() { s.input(mqttdevice.Input{Kind: mqttdevice.Drained}) })
	}
	return full
}

func (s *socket) Close() {
	s.closed = true
	s.output(s.device.reconnect)
}

func (s *socket) Login() *mqttdevice.Login              { return &s.login }
func (s *socket) Resolve(subject string) (string, bool) { return subject, true }
func (s *socket) MaySubscribe(_, _ string) bool         { return true }
func (s *socket) MayReceive(_, _, _ string) bool        { return true }
func (s *socket) Release(cost int)                      { s.cost -= cost }

// A simulated connection counts as one with TLS, has no rate limit, and routes at once. Only Send says that it is behind.
func (s *socket) MemoryBytes() int64              { return mqttdevice.ConnectionBytes }
func (s *socket) RateLimit() mqttdevice.RateLimit { return mqttdevice.RateLimit{} }
func (s *socket) Admit(int) bool                  { return true }
func (s *socket) Space() int                      { return math.MaxInt }
func (s *socket) Flush() bool                     { return false }

// The simulation has no meter of the port, no reports of a NATS server, no requests of devices, and no limit on takeovers.
func (s *socket) System() mqttdevice.System { return nil }
func (s *socket) AssignID(string)           {}
func (s *socket) Subscribed(_, _ string)    {}
func (s *socket) Unsubscribed(_, _ string)  {}
func (s *socket) ExpectResponse(string)     {}
func (s *socket) Displace()                 {}

func (s *socket) Route(m *mqttdevice.Message, cost int) {
	s.process.router.Route(m)
	s.Release(cost)
}
