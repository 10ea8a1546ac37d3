package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
)

// screen is an MQTT device with a persistent session, which subscribes to the messages and the wills of the gauge with QoS 2.
type screen struct {
	*plantNetwork
	faults noted[string]
	leave  func() // nil while the screen is off

	mu sync.Mutex
	// shown has the deliveries in their order. Each begins with its PUBLISH, and counts as acknowledged with its PUBREL.
	shown   []sent
	holding map[uint16]int // the place in shown, by the packet IDs that are not released
	// displaced has the places of the deliveries whose packet ID came with another message before its release.
	displaced []int
}

func (s *screen) subscribe(ctx context.Context) error {
	conn, hangUp, err := s.dial(ctx, mqttclient.Options{ID: "screen", Persistent: true})
	if err != nil {
		return err
	}
	defer hangUp()
	return conn.Subscribe(2, "gauges/+", gaugeStateTopic)
}

// turnOn keeps the screen connected until turnOff.
func (s *screen) turnOn(ctx context.Context) {
	if s.leave != nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for rest(ctx, s.show(ctx)) {
		}
	})
	s.leave = func() {
		cancel()
		running.Wait()
	}
}

func (s *screen) turnOff() {
	if s.leave != nil {
		s.leave()
	}
	s.leave = nil
}

// show makes one connection.
func (s *screen) show(ctx context.Context) error {
	conn, hangUp, err := s.dial(ctx, mqttclient.Options{ID: "screen", Persistent: true})
	if err != nil {
		return err
	}
	defer hangUp()
	if !conn.SessionPresent {
		s.faults.add("the session of the screen is lost")
	}
	for {
		p, err := conn.Next(packet.Publish, packet.PubRel)
		if err != nil {
			return err
		}
		if err := conn.Send(&packet.Packet{Type: s.take(p), ID: p.ID}); err != nil {
			return err
		}
	}
}

// take notes a packet, and returns the type of its response.
func (s *screen) take(p *packet.Packet) packet.Type {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, isHeld := s.holding[p.ID]
	if p.Type == packet.PubRel {
		if isHeld {
			s.shown[at].ended = s.now()
			s.shown[at].seq = 1
		}
		delete(s.holding, p.ID)
		return packet.PubComp
	}
	id := idOf(p.Payload)
	if isHeld && s.shown[at].id == id {
		return packet.PubRec
	}
	if isHeld {
		s.displaced = append(s.displaced, at)
	}
	s.holding[p.ID] = len(s.shown)
	s.shown = append(s.shown, sent{id: id, began: s.now()})
	return packet.PubRec
}

// messages returns the IDs that the screen has got. It fails if the server has repeated a delivery or reused its packet ID,
// unless the server may have forgotten that delivery.
func (s *screen) messages(mayBeForgotten func(delivery sent) bool) (present map[string]bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, at := range s.displaced {
		if !mayBeForgotten(s.shown[at]) {
			return nil, fmt.Errorf("the screen has got another message with the packet ID of %s before its release", s.shown[at].id)
		}
	}
	latest, present := map[string]sent{}, map[string]bool{}
	for _, delivery := range s.shown {
		if present[delivery.id] && !mayBeForgotten(latest[delivery.id]) {
			return nil, fmt.Errorf("the screen has got %s again at %.1f s", delivery.id, delivery.began.Seconds())
		}
		latest[delivery.id] = delivery
		present[delivery.id] = true
	}
	return present, nil
}

// auditScreen: the screen has each message and each will of the gauge, and a new client gets the retained setpoint.
func (y *year) auditScreen(ctx context.Context) error {
	g := y.gauge
	if faults := slices.Concat(g.faults.all(), y.screen.faults.all()); len(faults) > 0 {
		return errors.New(faults[0])
	}
	present, err := y.screen.messages(y.wasAtRisk)
	if err != nil {
		return err
	}
	owed := &history{stream: "the screen", publishers: []*publisher{&g.messages, &g.wills}}
	if err := y.account(owed, present, ""); err != nil {
		return err
	}
	return g.checkSetpoint(ctx)
}
