package main

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"time"

	"holdfast/internal/mqtt/packet"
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

// run returns the gigabytes that the node would write in a day.
func (w wear) run(t *turn) (measurement, error) {
	const updatesPerSecond, secondsPerDay = 10, 86_400
	c, err := t.connect(t.address(0), "sensor", false)
	if err != nil {
		return measurement{}, err
	}
	commit := func() error {
		c.send(&packet.Packet{Type: packet.Publish, Topic: "state", Payload: payload, Retain: true, QoS: 1, ID: 1})
		return c.awaitAck()
	}
	if err := commit(); err != nil {
		return measurement{}, err
	}
	ticker := time.NewTicker(time.Second / updatesPerSecond)
	defer ticker.Stop()
	updates := max(1, int(wearFactor*t.length.Seconds()*updatesPerSecond))
	stop := t.stopwatch()
	before, err := t.writtenBytes()
	for i := 1; i <= updates && err == nil; i++ {
		<-ticker.C
		if i == updates || i%updatesPerSecond < w.withQoS1 { // the last updates count too
			err = commit()
		} else {
			c.send(&packet.Packet{Type: packet.Publish, Topic: "state", Payload: payload, Retain: true})
			err = c.flush()
		}
	}
	after, afterErr := t.writtenBytes()
	m := stop(updates)
	m.figure = float64(after-before) / float64(updates) * updatesPerSecond * secondsPerDay / 1e9
	return m, cmp.Or(err, afterErr)
}

// writtenBytes returns what the first server has sent to a disk. A RAM disk does not count.
func (t *turn) writtenBytes() (bytes int64, err error) {
	counters, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", t.processes[0].PID()))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(counters), "\nwrite_bytes:")
	_, err = fmt.Sscan(rest, &bytes)
	return bytes, err
}
