package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
)

const (
	metersStream  = "METERS"
	readingTopic  = "meters/a"
	willTopic     = "state/meter"
	meterInFlight = 32
)

// meters are two MQTT devices with persistent sessions, which connect to any node. The meter publishes numbered, retained
// readings with QoS 2, and has a will with the number of its connection. The panel subscribes to both.
type meters struct {
	load *load

	flying       []*packet.Packet // of the meter, in order: a PUBLISH, or its PUBREL
	readings     int
	connections  int
	accepted     noted[string] // the connections of the meter that got a CONNACK
	acknowledged noted[string]

	holding    packet.IDSet // of the panel
	got, wills noted[string]
	faults     noted[string]
}

// mqttAddress follows the ports of the harness. Each node has an address of its own.
func (n *node) mqttAddress() string { return n.Address(servers.MonitorPort + 1) }

// quietConn fails a read after a short silence, so that a device leaves a node that is frozen or cut off.
type quietConn struct{ net.Conn }

func (c quietConn) SetReadDeadline(time.Time) error {
	return c.Conn.SetReadDeadline(time.Now().Add(2 * callTime))
}

func (m *meters) dial(o mqttclient.Options) (*mqttclient.Conn, error) {
	o.Dial = func(address string) (net.Conn, error) {
		socket, err := net.DialTimeout("tcp", address, callTime)
		return quietConn{socket}, err
	}
	nodes := m.load.cluster.nodes
	return mqttclient.Dial(nodes[rand.IntN(len(nodes))].mqttAddress(), o)
}

func (m *meters) start(ctx context.Context, js jetstream.JetStream) error {
	err := patiently(ctx, func() error {
		if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: metersStream, Subjects: []string{"meters.>"}}); err != nil {
			return err
		}
		conn, err := m.dial(mqttclient.Options{ID: "panel", Persistent: true})
		if err != nil {
			return err
		}
		defer conn.Close()
		return conn.Subscribe(2, readingTopic, willTopic)
	})
	if err != nil {
		return fmt.Errorf("start the MQTT devices: %w", err)
	}
	l := m.load
	l.consumers.Go(func() {
		for rest(l.reading, m.show()) {
		}
	})
	l.publishers.Go(func() {
		for rest(l.publishing, m.measure()) {
		}
		if err := patiently(ctx, m.measure); err != nil { // the readings in flight
			m.faults.add(fmt.Sprintf("the meter cannot finish its readings: %v", err))
		}
	})
	return nil
}

// measure makes one connection of the meter. It returns nil when publishing has ended and nothing is in flight.
func (m *meters) measure() error {
	m.connections++
	number := strconv.Itoa(m.connections)
	conn, err := m.dial(mqttclient.Options{ID: "meter", Persistent: true, Will: &packet.Will{Topic: willTopic, Payload: []byte(number), QoS: 2}})
	if err != nil {
		return err
	}
	defer conn.Close()
	if !conn.SessionPresent && len(m.accepted.all()) > 0 {
		m.faults.add("the session of the meter is lost")
	}
	m.accepted.add(number)
	err = conn.Send(m.flying...)
	for err == nil {
		switch {
		case len(m.flying) > 0:
			err = m.advance(conn)
		case !servers.Wait(m.load.publishing, 20*pace):
			return nil
		default:
			for range meterInFlight {
				m.readings++
				p := mqttclient.Retained(2, readingTopic, string(payload(strconv.Itoa(m.readings))))
				p.ID = uint16(len(m.flying) + 1)
				m.flying = append(m.flying, p)
			}
			err = conn.Send(m.flying...)
		}
	}
	for _, p := range m.flying {
		p.Duplicate = p.Type == packet.Publish
	}
	return err
}

// advance takes one response to the meter.
func (m *meters) advance(conn *mqttclient.Conn) error {
	response, err := conn.Next(packet.PubRec, packet.PubComp)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(m.flying, func(p *packet.Packet) bool { return p.ID == response.ID })
	switch {
	case at < 0:
		m.faults.add(fmt.Sprintf("the meter gets a %s for the unused packet ID %d", response.Type, response.ID))
	case response.Type == packet.PubComp:
		m.flying = slices.Delete(m.flying, at, at+1)
	default:
		m.acknowledged.add(idOf(m.flying[at].Payload))
		m.flying[at] = &packet.Packet{Type: packet.PubRel, ID: response.ID}
		return conn.Send(m.flying[at])
	}
	return nil
}

// show makes one connection of the panel.
func (m *meters) show() error {
	conn, err := m.dial(mqttclient.Options{ID: "panel", Persistent: true})
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(m.load.reading, conn.Close)()
	if !conn.SessionPresent {
		m.faults.add("the session of the panel is lost")
	}
	for {
		p, err := conn.Next(packet.Publish, packet.PubRel)
		if err != nil {
			return err
		}
		response := &packet.Packet{Type: packet.PubRec, ID: p.ID}
		switch {
		case p.Type == packet.PubRel:
			m.holding.Remove(p.ID)
			response.Type = packet.PubComp
		case !m.holding.Add(p.ID): // a repetition
		case p.Topic == willTopic:
			m.wills.add(string(p.Payload))
		default:
			m.got.add(idOf(p.Payload))
		}
		if err := conn.Send(response); err != nil {
			return err
		}
	}
}

// missing says what the panel has yet to get.
func (m *meters) missing() error {
	if got := len(m.got.all()); got < len(m.acknowledged.all()) {
		return fmt.Errorf("the panel has %d of %d readings", got, len(m.acknowledged.all()))
	}
	for _, connection := range m.accepted.all() {
		if !slices.Contains(m.wills.all(), connection) {
			return errors.New("the panel lacks the will of the meter's connection " + connection)
		}
	}
	return nil
}

// judgeMeters waits for the panel. The stream and the panel must have each reading once and in order, and the last is retained.
func (r *result) judgeMeters(ctx context.Context, js jetstream.JetStream, m *meters) {
	if err := patiently(ctx, m.missing); err != nil {
		r.broken(allDelivered, "%v", err)
	}
	contents, err := readWith(ctx, func(ctx context.Context) ([]stored, error) { return contentsOf(ctx, js, metersStream, "") })
	if err != nil {
		r.broken(comesBack, "read %s: %v", metersStream, err)
		return
	}
	var inStream []string
	for _, one := range contents {
		inStream = append(inStream, one.id)
	}
	r.checkReadings(metersStream, inStream, m.readings)
	if far := m.load.cluster.cloud; far != nil {
		if err := patiently(ctx, func() error { return far.lacks(contents, nil) }); err != nil {
			r.broken(allDelivered, "%v", err)
		}
	}
	r.checkReadings("the panel", m.got.all(), m.readings)
	if wills := slices.Sorted(slices.Values(m.wills.all())); len(slices.Compact(wills)) < len(wills) {
		r.broken(nothingTwice, "the wills of the meter are %s", strings.Join(m.wills.all(), " "))
	}
	if err := patiently(ctx, m.checkRetained); err != nil {
		r.broken(nothingLost, "the retained reading: %v", err)
	}
	for _, text := range m.faults.all() {
		r.broken(nothingLost, "%s", text)
	}
	r.say("          the MQTT meter has sent %d readings on %d connections", m.readings, len(m.accepted.all()))
}

// checkReadings requires the numbers from 1 to count.
func (v *verdict) checkReadings(holder string, got []string, count int) {
	for i, text := range got {
		if text != strconv.Itoa(i+1) {
			v.broken(inOrder, "%s has reading %s in place %d", holder, text, i+1)
			return
		}
	}
	if len(got) != count || count == 0 {
		v.broken(nothingLost, "%s has %d of %d readings", holder, len(got), count)
	}
}

func (m *meters) checkRetained() error {
	conn, err := m.dial(mqttclient.Options{ID: "visitor"})
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.Subscribe(0, readingTopic); err != nil {
		return err
	}
	p, err := conn.Receive()
	if err == nil && idOf(p.Payload) != strconv.Itoa(m.readings) {
		return fmt.Errorf("it is %s instead of %d", idOf(p.Payload), m.readings)
	}
	return err
}
