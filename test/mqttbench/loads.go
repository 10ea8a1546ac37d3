package main

import (
	"fmt"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
)

// load is a row of the table.
type load struct {
	name, title string
	unit        *benchmark.Unit
	run         func(*turn) measurement

	nodes            int // of Holdfast; 0 stands for 1
	syncTime         time.Duration
	sessions         int    // that the load opens, if they are many
	settings         string // of Holdfast
	savesEachChange  bool   // Mosquitto
	alone            bool   // Mosquitto has nothing to compare
	bridge           bridging
	isLimited        bool // to defaultLimitMiB, which the kernel does not enforce
	hasTLS           bool
	hasMosquittoFile bool
}

const (
	slowSync = 10 * time.Millisecond

	longQueues = "mqtt = { max_queued_messages = 2000000, max_queued_mb = 1024 }\n"
)

var (
	perSecond = benchmark.PerSecond
	asCount   = &benchmark.Unit{Layout: "%.0f", Scale: 1}
	inBytes   = &benchmark.Unit{Layout: "%.1f B", Scale: 1}
	perDay    = &benchmark.Unit{Layout: "%.2f GB a day", Scale: 1e-9}
)

var (
	manyPublishers = flow{qos: 1, publishers: 64, subscribers: 1, inFlight: 1}
	manyWithQoS2   = flow{qos: 2, publishers: 64, subscribers: 1, inFlight: 1}
	fanOut         = flow{qos: 1, publishers: 1, subscribers: 100, inFlight: 20}
	lonePublisher  = flow{qos: 1, publishers: 1, subscribers: 1, inFlight: 1}
)

var loads = []load{
	{name: "qos1-many", title: "QoS 1, 64 publishers with one message in flight each", unit: perSecond, run: manyPublishers.run},
	{name: "qos1-beside", title: "the same beside a stream that records senders", unit: perSecond, run: manyPublishers.run, settings: benchmark.RecordingStream, alone: true},
	{name: "qos1-fan", title: "QoS 1, one publisher to 100 subscribers", unit: perSecond, run: fanOut.run},
	{name: "qos1-lone", title: "QoS 1, a lone publisher; Mosquitto saves after each change", unit: perSecond, run: lonePublisher.run, savesEachChange: true},
	{name: "qos2-many", title: "QoS 2, 64 publishers", unit: perSecond, run: manyWithQoS2.run},
	{name: "qos0-lone", title: "QoS 0, one publisher", unit: perSecond, run: flow{publishers: 1, subscribers: 1, inFlight: 32}.run},
	{name: "qos0-many", title: "QoS 0, 64 publishers", unit: perSecond, run: flow{publishers: 64, subscribers: 1, inFlight: 32}.run},
	{name: "qos0-fan", title: "QoS 0, one publisher to 100 subscribers", unit: perSecond, run: flow{publishers: 1, subscribers: 100, inFlight: 32}.run},
	{name: "connect", title: "2,000 new sessions connect and subscribe", unit: perSecond, run: connectSessions, sessions: 2000},
	{name: "retained", title: "a subscription gets 10,000 retained messages with QoS 0", unit: perSecond, run: readRetained},
	{name: "memory-2k", title: "resident memory of an idle session, among 2,000 that connect at once", unit: benchmark.Kibibytes, run: sessionsAtOnce, sessions: 2000, alone: true},
	{name: "memory-5k", title: "resident memory of an idle session, among 5,000", unit: benchmark.Kibibytes, run: idleSessions, sessions: 5000},
	{name: "memory-18k", title: "resident memory of an idle session, among 18,000", unit: benchmark.Kibibytes, run: idleSessions, sessions: 18_000, alone: true},
	{name: "memory-50k", title: "resident memory of an idle session, among 50,000", unit: benchmark.Kibibytes, run: idleSessions, sessions: 50_000, alone: true},
	{name: "absent-5k", title: "resident memory of an absent session, among 5,000", unit: benchmark.Kibibytes, run: absentSessions(5000), alone: true},
	{name: "absent-50k", title: "resident memory of an absent session, among 50,000", unit: benchmark.Kibibytes, run: absentSessions(50_000), alone: true},
	fullFleet{filters: 1}.as("full-clean", "clean devices with one filter in 512 MiB"),
	fullFleet{filters: 10, isPersistent: true}.as("full-persistent", "persistent devices with ten filters in 512 MiB"),
	fullFleet{filters: 1, stalledBytes: 100_000}.as("full-stalled", "clean devices that stall in a packet of 100 KB"),
	fullFleet{filters: 1, hasMosquittoFile: true}.as("full-file", "clean devices at a listener of mosquitto.conf"),
	fullFleet{filters: 1, hasMosquittoFile: true, stalledBytes: 100_000}.as("full-file-stalled", "such devices that stall in a packet of 100 KB"),
	fullFleet{filters: 1, hasTLS: true}.as("full-tls", "clean devices with TLS"),
	fullFleet{filters: 1, hasTLS: true, stalledBytes: readingBytes}.as("full-tls-stalled", "clean devices with TLS that stall in a packet of 16 KB"),
	{
		name: "full-tls-slow", title: "persistent devices with TLS that stall in broadcasts of 30 KB", unit: asCount, run: broadcastToSlowFleet,
		sessions: slowDevices, isLimited: true, hasTLS: true, alone: true,
	},
	{name: "backlog-one", title: "10,000 messages for one absent session", unit: perSecond, run: backlog{1, 10_000}.rate, alone: true},
	{name: "backlog-many", title: "the same for 10,000 sessions", unit: perSecond, run: backlog{10_000, 10_000}.rate, alone: true},
	{
		name: "backlog-long", title: "heap of a waiting message, among 2 million", unit: inBytes, run: backlog{1, 2_000_000}.memory,
		settings: longQueues, alone: true,
	},
	{
		name: "bridge-memory", title: "resident memory with a bridge's backlog of three days", unit: benchmark.Mebibytes, run: keptByBridge,
		bridge: bridging{messages: threeDays}, alone: true,
	},
	{name: "bridge-near", title: "its drain on loopback", unit: perSecond, run: drainBridge, bridge: bridging{messages: threeDays}},
	{
		name: "bridge-far", title: "the same with a round trip of 100 ms", unit: perSecond, run: drainBridge,
		bridge: bridging{messages: threeDays, roundTrip: 100 * time.Millisecond},
	},
	{
		name: "bridge-slow", title: "its use of a line of 64 kbit/s, with a keep-alive of 5 s", unit: benchmark.Share, run: drainBridge,
		bridge: bridging{messages: 4000, kbit: 64, roundTrip: 100 * time.Millisecond}, alone: true,
	},
	{name: "wear-default", title: "written for ten retained updates a second with QoS 0", unit: perDay, run: wear{}.run, alone: true},
	{name: "wear-delay", title: "the same with a retain_delay of 5 s", unit: perDay, run: wear{}.run, settings: delayForFlash, alone: true},
	{name: "wear-mixed", title: "the same if one of the ten has QoS 1", unit: perDay, run: wear{withQoS1: 1}.run, settings: delayForFlash, alone: true},
	{name: "wear-qos1", title: "the same if all have QoS 1", unit: perDay, run: wear{withQoS1: 10}.run, settings: delayForFlash, alone: true},
	{name: "three-many", title: "three nodes: QoS 1, 64 publishers", unit: perSecond, run: manyPublishers.run, nodes: 3, alone: true},
	{name: "three-qos2", title: "three nodes: QoS 2, 64 publishers", unit: perSecond, run: manyWithQoS2.run, nodes: 3, alone: true},
	{name: "three-fan", title: "three nodes: QoS 1 to 100 subscribers", unit: perSecond, run: fanOut.run, nodes: 3, alone: true},
	{name: "slow-many", title: "three nodes, syncs of 10 ms: QoS 1, 64 publishers", unit: perSecond, run: manyPublishers.run, nodes: 3, syncTime: slowSync, alone: true},
	{name: "slow-lone", title: "three nodes, syncs of 10 ms: QoS 1, a lone publisher", unit: perSecond, run: lonePublisher.run, nodes: 3, syncTime: slowSync, alone: true},
	{name: "failover", title: "100 devices of a killed leader are served by another node", unit: benchmark.Seconds, run: failOver, nodes: 3, alone: true},
}

const clientsAtOnce = 64

func deviceID(i int) string { return fmt.Sprint("device", i) }

// openSessions connects devices, each with a subscription of its own.
func (t *turn) openSessions(count int, stay bool) {
	t.Parallel(count, clientsAtOnce, func(i int) {
		c := t.connect(t.address(i), deviceID(i), true)
		must.Do(c.subscribe(1, fmt.Sprintf("cmd/%d/#", i)))
		if !stay {
			c.conn.Close()
		}
	})
}

func connectSessions(t *turn) measurement {
	defer t.profile()()
	stop, count := t.stopwatch(), t.load.sessions/t.scale
	t.openSessions(count, true)
	return stop(count)
}

func idleSessions(t *turn) measurement {
	return t.weighSessions(t.load.sessions/t.scale, func(count int) { t.openSessions(count, true) })
}

func sessionsAtOnce(t *turn) measurement {
	return t.weighSessions(t.load.sessions/t.scale, func(count int) {
		t.Parallel(count, count, func(i int) { t.join(deviceID(i), fmt.Sprintf("dev/%d/cmd/0", i)) })
	})
}

func absentSessions(count int) func(*turn) measurement {
	return func(t *turn) measurement {
		return t.weighSessions(count/t.scale, func(count int) { t.openSessions(count, false) })
	}
}

// weighSessions returns the resident memory that each session adds, and the processor time that opening it takes.
func (t *turn) weighSessions(count int, open func(count int)) measurement {
	before, stop := t.residentBytes(), t.stopwatch()
	open(count)
	m := stop(count)
	t.Sleep(2 * t.Length) // an idle node returns its buffers
	m.figure = (t.residentBytes() - before) / float64(count)
	return m
}

func readRetained(t *turn) measurement {
	count, c := 10_000/t.scale, t.connect(t.address(0), "publisher", false)
	for i := range count {
		c.send(&packet.Packet{Type: packet.Publish, Topic: fmt.Sprintf("state/%d/value", i), Payload: payload, Retain: true})
	}
	c.send(&packet.Packet{Type: packet.Publish, Topic: "done", QoS: 1, ID: 1})
	must.Do(c.awaitAck())
	defer t.profile()()
	stop, end, received := t.stopwatch(), time.Now().Add(t.Length), 0
	for ; received == 0 || time.Now().Before(end); received += count {
		must.Do(c.subscribe(0, "state/#"))
		for range count {
			must.Do(c.receive())
		}
	}
	return stop(received)
}

// failOver measures the time from the kill until each device has resumed its session, and has got a message of its own.
func failOver(t *turn) measurement {
	const devices = 100
	t.Parallel(devices, devices, func(i int) {
		must.Do(t.connect(t.address(0), deviceID(i), true).subscribe(1, fmt.Sprint("cmd/", i)))
	})
	began := time.Now()
	t.leader().Process.Kill()
	t.Parallel(devices, devices, func(i int) {
		t.Await(timeout, 50*time.Millisecond, func() error {
			c, err := t.tryConnect(t.address(1+i%2), deviceID(i), true)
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
	return measurement{figure: time.Since(began).Seconds()}
}
