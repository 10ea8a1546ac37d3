package main

import (
	"fmt"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
)

// load is a row of the table.
type load struct {
	name, title, format string
	run                 func(*turn) (measurement, error)

	nodes           int // of Holdfast; 0 stands for 1
	syncTime        time.Duration
	sessions        int    // that the load opens, if they are many
	settings        string // of Holdfast
	savesEachChange bool   // Mosquitto
	alone           bool   // Mosquitto has nothing to compare
	bridge          bridging
	extraTime       time.Duration // before its turn times out
}

const (
	perSecond = "%.0f/s"
	perDay    = "%.2f GB a day"
	slowSync  = 10 * time.Millisecond

	longQueues = "mqtt = { max_queued_messages = 2000000, max_queued_mb = 1024 }\n"
)

var (
	manyPublishers = flow{qos: 1, publishers: 64, subscribers: 1, inFlight: 1}
	manyWithQoS2   = flow{qos: 2, publishers: 64, subscribers: 1, inFlight: 1}
	fanOut         = flow{qos: 1, publishers: 1, subscribers: 100, inFlight: 20}
	lonePublisher  = flow{qos: 1, publishers: 1, subscribers: 1, inFlight: 1}
)

var loads = []load{
	{name: "qos1-many", title: "QoS 1, 64 publishers with one message in flight each", format: perSecond, run: manyPublishers.run},
	{name: "qos1-fan", title: "QoS 1, one publisher to 100 subscribers", format: perSecond, run: fanOut.run},
	{name: "qos1-lone", title: "QoS 1, a lone publisher; Mosquitto saves after each change", format: perSecond, run: lonePublisher.run, savesEachChange: true},
	{name: "qos2-many", title: "QoS 2, 64 publishers", format: perSecond, run: manyWithQoS2.run},
	{name: "qos0-lone", title: "QoS 0, one publisher", format: perSecond, run: flow{publishers: 1, subscribers: 1, inFlight: 32}.run},
	{name: "qos0-many", title: "QoS 0, 64 publishers", format: perSecond, run: flow{publishers: 64, subscribers: 1, inFlight: 32}.run},
	{name: "qos0-fan", title: "QoS 0, one publisher to 100 subscribers", format: perSecond, run: flow{publishers: 1, subscribers: 100, inFlight: 32}.run},
	{name: "connect", title: "2,000 new sessions connect and subscribe", format: perSecond, run: connectSessions, sessions: 2000},
	{name: "retained", title: "a subscription gets 10,000 retained messages with QoS 0", format: perSecond, run: readRetained},
	{name: "memory-5k", title: "resident memory of an idle session, among 5,000", format: "%.1f KiB", run: idleSessions, sessions: 5000},
	{name: "memory-18k", title: "resident memory of an idle session, among 18,000", format: "%.1f KiB", run: idleSessions, sessions: 18_000, alone: true},
	{name: "memory-50k", title: "resident memory of an idle session, among 50,000", format: "%.1f KiB", run: idleSessions, sessions: 50_000, alone: true},
	{name: "absent-5k", title: "resident memory of an absent session, among 5,000", format: "%.1f KiB", run: absentSessions(5000), alone: true},
	{name: "absent-50k", title: "resident memory of an absent session, among 50,000", format: "%.1f KiB", run: absentSessions(50_000), alone: true},
	{name: "backlog-one", title: "10,000 messages for one absent session", format: perSecond, run: backlog{1, 10_000}.rate, alone: true},
	{name: "backlog-many", title: "the same for 10,000 sessions", format: perSecond, run: backlog{10_000, 10_000}.rate, alone: true},
	{
		name: "backlog-long", title: "heap of a waiting message, among 2 million", format: "%.1f B", run: backlog{1, 2_000_000}.memory,
		settings: longQueues, alone: true,
	},
	{
		name: "bridge-memory", title: "resident memory with a bridge's backlog of three days", format: "%.0f MiB", run: keptByBridge,
		bridge: bridging{messages: threeDays}, alone: true,
	},
	{name: "bridge-near", title: "its drain on loopback", format: perSecond, run: drainBridge, bridge: bridging{messages: threeDays}},
	{
		name: "bridge-far", title: "the same with a round trip of 100 ms", format: perSecond, run: drainBridge,
		bridge: bridging{messages: threeDays, roundTrip: 100 * time.Millisecond},
	},
	{
		name: "bridge-slow", title: "its use of a line of 64 kbit/s, with a keep-alive of 5 s", format: "%.0f %%", run: drainBridge,
		bridge: bridging{messages: 4000, kbit: 64, roundTrip: 100 * time.Millisecond}, alone: true,
	},
	{name: "wear-default", title: "written for ten retained updates a second with QoS 0", format: perDay, run: wear{}.run, alone: true},
	{name: "wear-delay", title: "the same with a retain_delay of 5 s", format: perDay, run: wear{}.run, settings: delayForFlash, alone: true},
	{name: "wear-mixed", title: "the same if one of the ten has QoS 1", format: perDay, run: wear{withQoS1: 1}.run, settings: delayForFlash, alone: true},
	{name: "wear-qos1", title: "the same if all have QoS 1", format: perDay, run: wear{withQoS1: 10}.run, settings: delayForFlash, alone: true},
	{name: "three-many", title: "three nodes: QoS 1, 64 publishers", format: perSecond, run: manyPublishers.run, nodes: 3, alone: true},
	{name: "three-qos2", title: "three nodes: QoS 2, 64 publishers", format: perSecond, run: manyWithQoS2.run, nodes: 3, alone: true},
	{name: "three-fan", title: "three nodes: QoS 1 to 100 subscribers", format: perSecond, run: fanOut.run, nodes: 3, alone: true},
	{name: "slow-many", title: "three nodes, syncs of 10 ms: QoS 1, 64 publishers", format: perSecond, run: manyPublishers.run, nodes: 3, syncTime: slowSync, alone: true},
	{name: "slow-lone", title: "three nodes, syncs of 10 ms: QoS 1, a lone publisher", format: perSecond, run: lonePublisher.run, nodes: 3, syncTime: slowSync, alone: true},
	{name: "failover", title: "100 devices of a killed leader are served by another node", format: "%.2f s", run: failOver, nodes: 3, alone: true},
}

// openSessions connects devices, each with a subscription of its own.
func (t *turn) openSessions(count int, stay bool) {
	const atOnce = 64
	t.inParallel(count, atOnce, func(i int) error {
		c, err := t.connect(t.address(i), fmt.Sprint("device", i), true)
		if err != nil {
			return err
		}
		if !stay {
			defer c.conn.Close()
		}
		return c.subscribe(fmt.Sprintf("cmd/%d/#", i), 1)
	})
}

func connectSessions(t *turn) (measurement, error) {
	defer t.profile()()
	stop, count := t.stopwatch(), t.load.sessions/t.scale
	t.openSessions(count, true)
	return stop(count), nil
}

func idleSessions(t *turn) (measurement, error) {
	return t.weighSessions(t.load.sessions/t.scale, true)
}

func absentSessions(count int) func(*turn) (measurement, error) {
	return func(t *turn) (measurement, error) { return t.weighSessions(count/t.scale, false) }
}

// weighSessions returns the resident memory that each session adds, and the processor time that opening it takes.
func (t *turn) weighSessions(count int, stay bool) (measurement, error) {
	before, err := t.residentBytes()
	if err != nil {
		return measurement{}, err
	}
	stop := t.stopwatch()
	t.openSessions(count, stay)
	m := stop(count)
	servers.Wait(t.ctx, 2*t.length) // an idle node returns its buffers
	after, err := t.residentBytes()
	m.figure = float64(after-before) / 1024 / float64(count)
	return m, err
}

func readRetained(t *turn) (measurement, error) {
	count := 10_000 / t.scale
	c, err := t.connect(t.address(0), "publisher", false)
	if err != nil {
		return measurement{}, err
	}
	for i := range count {
		c.send(&packet.Packet{Type: packet.Publish, Topic: fmt.Sprintf("state/%d/value", i), Payload: payload, Retain: true})
	}
	c.send(&packet.Packet{Type: packet.Publish, Topic: "done", QoS: 1, ID: 1})
	if err := c.awaitAck(); err != nil {
		return measurement{}, err
	}
	defer t.profile()()
	stop, end, received := t.stopwatch(), time.Now().Add(t.length), 0
	for ; err == nil && (received == 0 || time.Now().Before(end)); received += count {
		err = c.subscribe("state/#", 0)
		for i := 0; i < count && err == nil; i++ {
			err = c.receive()
		}
	}
	return stop(received), err
}

// failOver measures the time from the kill until each device has resumed its session, and has got a message of its own.
func failOver(t *turn) (measurement, error) {
	const devices = 100
	t.inParallel(devices, devices, func(i int) error {
		c, err := t.connect(t.address(0), fmt.Sprint("device", i), true)
		if err != nil {
			return err
		}
		return c.subscribe(fmt.Sprint("cmd/", i), 1)
	})
	began := time.Now()
	t.nodes[0].Process.Kill()
	t.inParallel(devices, devices, func(i int) error {
		return servers.Await(t.ctx, timeout, 50*time.Millisecond, func() error {
			c, err := t.connect(t.address(1+i%2), fmt.Sprint("device", i), true)
			if err != nil {
				return err
			}
			c.send(&packet.Packet{Type: packet.Publish, Topic: fmt.Sprint("cmd/", i), QoS: 1, ID: 1})
			for {
				if p, err := c.next(); err != nil || p.Type == packet.Publish {
					return err
				}
			}
		})
	})
	return measurement{figure: time.Since(began).Seconds()}, nil
}
