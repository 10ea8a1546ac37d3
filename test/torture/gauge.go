package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"strconv"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
)

const (
	gaugesStream    = "GAUGES"
	levelTopic      = "gauges/level"
	setpointTopic   = "gauges/setpoint"
	gaugeStateTopic = "state/gauge"
)

// plantNetwork connects the gauge and the screen to any node of a site.
type plantNetwork struct {
	nodes    []*node
	password string
	tls      *tls.Config
	now      func() time.Duration
}

// dial returns a connection that ends with the context.
func (p *plantNetwork) dial(ctx context.Context, o mqttclient.Options) (conn *mqttclient.Conn, hangUp func(), err error) {
	o.User = "plant"
	o.Password = p.password
	forget := func() bool { return false }
	o.Dial = func(address string) (net.Conn, error) {
		dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: callTime}, Config: p.tls}
		socket, err := dialer.DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		forget = context.AfterFunc(ctx, func() { _ = socket.Close() })
		return quietConn{socket}, nil
	}
	conn, err = mqttclient.Dial(p.nodes[rand.IntN(len(p.nodes))].Host+mqttPort, o)
	if err != nil {
		forget()
		return nil, nil, err
	}
	return conn, func() { forget(); conn.Close() }, nil
}

// gauge is an MQTT device with a persistent session. It publishes numbered messages with QoS 2, one at a time. It never
// sends a DISCONNECT, so each of its connections leaves a will. One goroutine at a time uses it.
type gauge struct {
	*plantNetwork
	messages publisher
	wills    publisher // has one for each accepted connection
	faults   noted[string]

	setpoint    string // the ID of the last retained message
	count       int
	connections int
	flying      *packet.Packet // a PUBLISH or its PUBREL, or nil
	began       time.Duration  // of that message
}

// prepare makes the next message, unless one is in flight.
func (g *gauge) prepare(topic string) {
	if g.flying != nil {
		return
	}
	g.count++
	id := "gauge-" + strconv.Itoa(g.count)
	g.flying = mqttclient.Message(2, topic, string(payload(id)))
	// A blackout can bring back a packet ID that was released, so the IDs go round like those of client libraries.
	g.flying.ID = uint16(g.count%math.MaxUint16 + 1)
	g.began = g.now()
	if topic == setpointTopic {
		g.flying.Retain = true
		g.setpoint = id
	}
}

// measure makes one connection. It completes the message in flight, and publishes further ones while goesOn returns true.
func (g *gauge) measure(ctx context.Context, goesOn func() bool) error {
	g.connections++
	// MQTT has no sequences, but only a sent with a sequence counts as acknowledged.
	will := sent{id: "will-" + strconv.Itoa(g.connections), began: g.now(), seq: 1}
	conn, hangUp, err := g.dial(ctx, mqttclient.Options{
		ID: "gauge", Persistent: true, Will: &packet.Will{Topic: gaugeStateTopic, Payload: payload(will.id), QoS: 2},
	})
	if err != nil {
		return err
	}
	defer hangUp()
	if !conn.SessionPresent && len(g.wills.all()) > 0 {
		g.faults.add("the session of the gauge is lost")
	}
	will.ended = g.now()
	g.wills.add(will)
	for {
		if err := g.complete(conn); err != nil {
			return err
		}
		if !goesOn() {
			return nil
		}
		g.prepare(levelTopic)
	}
}

func (g *gauge) complete(conn *mqttclient.Conn) error {
	if g.flying == nil {
		return nil
	}
	if g.flying.Type == packet.Publish {
		if _, err := conn.Exchange(g.flying, packet.PubRec); err != nil {
			g.flying.Duplicate = true
			return err
		}
		g.messages.add(sent{id: idOf(g.flying.Payload), began: g.began, ended: g.now(), seq: 1})
		g.flying = &packet.Packet{Type: packet.PubRel, ID: g.flying.ID}
	}
	if _, err := conn.Exchange(g.flying, packet.PubComp); err != nil {
		return err
	}
	g.flying = nil
	return nil
}

// run publishes until the context ends.
func (g *gauge) run(ctx context.Context) {
	goesOn := func() bool { return servers.Wait(ctx, 2*sitePace) }
	for rest(ctx, g.measure(ctx, goesOn)) {
	}
}

// flush completes the message in flight.
func (g *gauge) flush(ctx context.Context) error {
	if g.flying == nil {
		return nil
	}
	return g.measure(ctx, func() bool { return false })
}

// retainSetpoint needs a gauge without a message in flight.
func (g *gauge) retainSetpoint(ctx context.Context) error {
	g.prepare(setpointTopic)
	return patiently(ctx, func() error { return g.flush(ctx) })
}

// checkSetpoint reads the retained message as a new client.
func (g *gauge) checkSetpoint(ctx context.Context) error {
	conn, hangUp, err := g.dial(ctx, mqttclient.Options{ID: "visitor"})
	if err != nil {
		return err
	}
	defer hangUp()
	var p *packet.Packet
	err = conn.Subscribe(0, setpointTopic)
	if err == nil {
		p, err = conn.Receive()
	}
	if err == nil && idOf(p.Payload) != g.setpoint {
		err = errors.New("it is " + idOf(p.Payload))
	}
	if err != nil {
		return fmt.Errorf("the retained setpoint %s: %w", g.setpoint, err)
	}
	return nil
}
