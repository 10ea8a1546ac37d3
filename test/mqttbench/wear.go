package main

import (
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
)

const (
	delayForFlash = "mqtt = { retain_delay = \"5s\" }\n"
	// wearFactor is how many times longer than the other loads this one takes, so that it spans several delays.
	wearFactor = 10
)

// wear is a sensor that updates a retained value ten times a second.
type wear struct {
	withQoS1 int // of the ten updates; the others have QoS 0
}

// run returns the bytes that the node would write in a day. A RAM disk does not count them.
func (w wear) run(t *turn) measurement {
	const updatesPerSecond, secondsPerDay = 10, 86_400
	c := t.connect(t.address(0), "sensor", false)
	commit := func() {
		c.send(&packet.Packet{Type: packet.Publish, Topic: "state", Payload: payload, Retain: true, QoS: 1, ID: 1})
		must.Do(c.awaitAck())
	}
	commit()
	ticker := time.NewTicker(time.Second / updatesPerSecond)
	defer ticker.Stop()
	updates := max(1, int(wearFactor*t.Length.Seconds()*updatesPerSecond))
	read := benchmark.Meter(t.leader())
	for i := 1; i <= updates; i++ {
		<-ticker.C
		if i == updates || i%updatesPerSecond < w.withQoS1 { // the last updates count too
			commit()
		} else {
			c.send(&packet.Packet{Type: packet.Publish, Topic: "state", Payload: payload, Retain: true})
			must.Do(c.flush())
		}
	}
	used := read()
	return measurement{figure: float64(used.Written) / float64(updates) * updatesPerSecond * secondsPerDay, processor: used.ProcessorEach(updates)}
}
