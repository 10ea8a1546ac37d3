package main

import (
	"bytes"
	"fmt"
	"net"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/sys/unix"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

const largeBytes = 900_000

func storeUploads(t *trial) {
	must.Get(t.js.AddStream(&nats.StreamConfig{Name: "PHOTOS", Subjects: []string{"photo"}, MaxBytes: 16 << 20}))
}

// upload lets a refused device try again, because the store on a RAM disk is full at times.
func upload(t *trial) {
	devices, photo := t.scaled(300), noise(largeBytes)
	t.Parallel(devices, devices, func(i int) {
		t.await(func() error {
			c, err := t.tryConnect(t.address(i), deviceID(i), false)
			if err != nil {
				return err
			}
			defer c.conn.Close()
			return c.publishAll(2, func(int) packet.Packet { return packet.Packet{Topic: "photo", Payload: photo} })
		})
	})
	t.count(2*devices, 2*devices)
}

// uploadBesideStalled lets one device publish while the others are silent in the middle of their packets.
func uploadBesideStalled(t *trial) {
	photo := packet.Packet{Type: packet.Publish, Topic: "photo", Payload: noise(largeBytes)}
	most := packet.Append(nil, packet.V311, &photo)[:largeBytes/10*9]
	for i := range t.scaled(200) {
		c := t.awaitSession(t.address(0), deviceID(i))
		go c.conn.Write(most) // the node may close this device
	}
	const photos = 10
	t.publish(t.address(0), photos, func(int) packet.Packet { return photo })
	t.count(photos, photos)
}

// downloads lets slow devices fetch retained messages. Every second device has a persistent session.
func downloads(name, title string, devices, messages int) fleet {
	topic := func(n int) string { return fmt.Sprint("firmware/", n) }
	prepare := func(t *trial) {
		t.publish(t.address(0), t.scaled(messages), func(n int) packet.Packet {
			t.images = append(t.images, noise(largeBytes))
			return packet.Packet{Topic: topic(n), Payload: t.images[n], Retain: true}
		})
	}
	fetch := func(t *trial) {
		count, line := t.scaled(devices), t.newSlowLine()
		t.Parallel(count, count, func(i int) {
			var c *client
			t.await(func() error {
				conn, err := line.Dial("tcp", t.address(i))
				if err == nil {
					c, err = t.logIn(conn, deviceID(i), i%2 == 0)
				}
				return err
			})
			defer c.conn.Close()
			n := i % len(t.images)
			c.send(&packet.Packet{Type: packet.Subscribe, ID: 1, Filters: []packet.Filter{{Filter: topic(n), QoS: 1}}})
			for c.last.Type != packet.Publish {
				if err := c.receive(); err != nil {
					must.Fail("%s: %w", deviceID(i), err)
				}
			}
			if !bytes.Equal(c.last.Payload, t.images[n]) {
				must.Fail("%s has got a wrong payload", deviceID(i))
			}
		})
		t.count(count, count)
	}
	return fleet{name: name, title: title, prepare: prepare, act: fetch, resume: fetch}
}

func leakFilters(t *trial) {
	var devices [4]*client
	for i := range devices {
		devices[i] = t.awaitSession(t.address(i), deviceID(i))
	}
	const perPacket = 50
	t.untilRefused(4000, len(devices), func(device, n int) error {
		var filters []string
		for i := range perPacket {
			filters = append(filters, fmt.Sprintf("response/%d/%d", n, i))
		}
		return devices[device].subscribe(1, filters...)
	})
}

// exhaustDescriptors fails if the leader's budget changes while it cannot read its memory limit.
func exhaustDescriptors(t *trial) {
	const descriptors, twoReadings = 200, 22 * time.Second
	leader := t.leader()
	budget := func() int64 {
		var status struct {
			Bytes int64 `json:"memory_budget_bytes"`
		}
		t.await(func() error { return leader.Get("/status", &status) })
		return status.Bytes
	}
	before := budget()
	must.Do(unix.Prlimit(leader.Process.PID(), unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: descriptors, Max: descriptors}, nil))
	var idle []net.Conn
	for range 2 * descriptors {
		idle = append(idle, must.Get(net.DialTimeout("tcp", leader.Address(servers.ClientPort), timeout)))
	}
	t.Sleep(twoReadings / time.Duration(t.scale))
	for _, conn := range idle {
		conn.Close()
	}
	if after := budget(); after != before {
		must.Fail("the memory budget has changed from %d MiB to %d MiB", before>>20, after>>20)
	}
	t.count(len(idle), 2*descriptors)
}
