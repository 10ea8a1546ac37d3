package integration

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

// outageStory prepares something at a node that then goes away. It returns the check for the place that takes over.
type outageStory func(t *testing.T, before place) func(t *testing.T, after place)

var outageStories = map[string]outageStory{
	"QoS 2 in flight arrives once and in order": qos2InFlight,
	"a clean session ends": func(t *testing.T, p place) func(*testing.T, place) {
		p.device(mqttclient.Options{ID: "dashboard"}).Subscribes(1, "gauges/#")
		return func(t *testing.T, p place) {
			publisher := p.clean()
			publisher.Publishes(1, "gauges/a", "while it is away")
			d := p.session("dashboard")
			check(t, "its session is present", d.SessionPresent, false)
			d.Subscribes(1, "gauges/#")
			publisher.Publishes(1, "gauges/a", "new")
			d.Gets("gauges/a new")
		}
	},
	"a command in flight comes before the next": func(t *testing.T, p place) func(*testing.T, place) {
		valve := p.session("valve").Subscribes(1, "valve")
		p.clean().Publishes(1, "valve", "open")
		_, err := valve.Next(packet.Publish)
		do(t, err)
		return func(t *testing.T, p place) {
			p.clean().Publishes(1, "valve", "close")
			p.session("valve").Gets("valve open", "valve close")
		}
	},
	"the first subscriber gets all retained messages": func(t *testing.T, p place) func(*testing.T, place) {
		topics := numbered("state/", 3000)
		publishAll(t, p.clean(), len(topics), func(i int) *packet.Packet { return mqttclient.Retained(1, topics[i], "on") })
		return func(t *testing.T, p place) {
			d, got := p.clean().Subscribes(1, "state/#"), map[string]bool{}
			for range topics {
				got[d.Take().Topic] = true
			}
			check(t, "retained topics", len(got), len(topics))
		}
	},
	"an absent device gets the messages of devices and of a stream": func(t *testing.T, p place) func(*testing.T, place) {
		c := p.client()
		c.create(streamOf("orders"))
		p.session("till").Subscribes(2, "orders/#", "notes").Leaves()
		c.mustPublish("orders.new", "eggs")
		p.clean().Publishes(2, "notes", "closed on Monday")
		return func(t *testing.T, p place) {
			p.client().mustPublish("orders.new", "flour")
			p.session("till").Gets("orders/new eggs", "notes closed on Monday", "orders/new flour")
		}
	},
	"the will of a device is published": func(t *testing.T, p place) func(*testing.T, place) {
		p.session("watcher").Subscribes(1, "status/+").Leaves()
		will := &packet.Will{Topic: "status/pump", Payload: []byte("offline"), QoS: 1, Retain: true}
		p.device(mqttclient.Options{ID: "pump", Will: will}).Retains("status/pump", "online")
		return func(t *testing.T, p place) {
			p.session("watcher").Gets("status/pump online", "status/pump offline")
			p.clean().Subscribes(1, "status/pump").Gets("status/pump offline")
		}
	},
}

// publishAll publishes so many messages with QoS 1, with many in flight.
func publishAll(t *testing.T, d *mqttclient.Client, count int, message func(i int) *packet.Packet) {
	t.Helper()
	const inFlight = 100
	for i := range count + inFlight {
		if i >= inFlight {
			ack, err := d.Next(packet.PubAck)
			do(t, err)
			check(t, "the acknowledgement is a refusal", ack.Reason.Failed(), false)
		}
		if i < count {
			p := message(i)
			p.ID = uint16(i%inFlight + 1)
			do(t, d.Send(p))
		}
	}
}

// qos2InFlight leaves the publisher and the subscriber with messages at each step of their exchanges.
func qos2InFlight(t *testing.T, p place) func(*testing.T, place) {
	const count = 90
	p.client().create(streamOf("meter"))
	texts := numbered("reading ", count)
	send := func(d *mqttclient.Client, from int, duplicate bool) {
		for i := from; i < count; i++ {
			m := mqttclient.Message(2, "meter/a", texts[i])
			m.ID, m.Duplicate = uint16(i+1), duplicate
			do(t, d.Send(m))
		}
	}
	subscriber, publisher := p.session("billing").Subscribes(2, "meter/a"), p.session("meter")
	send(publisher, 0, false)
	const confirmed = count / 3 // the publisher has seen their PUBREC
	for range confirmed {
		_, err := publisher.Next(packet.PubRec)
		do(t, err)
	}
	var got []string
	held := map[uint16]bool{}
	for i := range 2 * count / 3 {
		m, err := subscriber.Next(packet.Publish)
		do(t, err)
		got, held[m.ID] = append(got, string(m.Payload)), true
		if i < count/3 {
			do(t, subscriber.Send(&packet.Packet{Type: packet.PubRec, ID: m.ID}))
		}
	}
	return func(t *testing.T, p place) {
		subscriber, publisher := p.session("billing"), p.session("meter")
		send(publisher, confirmed, true)
		for id := range uint16(count) {
			_, err := publisher.Exchange(&packet.Packet{Type: packet.PubRel, ID: id + 1}, packet.PubComp)
			do(t, err)
		}
		p.clean().Publishes(2, "meter/a", "end")
		for len(got) == 0 || got[len(got)-1] != "end" {
			m, err := subscriber.Next(packet.Publish, packet.PubRel)
			do(t, err)
			response := &packet.Packet{Type: packet.PubComp, ID: m.ID}
			if m.Type == packet.Publish {
				response.Type = packet.PubRec
				if !held[m.ID] {
					got = append(got, string(m.Payload))
				}
			}
			held[m.ID] = m.Type == packet.Publish
			do(t, subscriber.Send(response))
		}
		want := append(texts, "end")
		check(t, "the subscriber's messages", strings.Join(got, ", "), strings.Join(want, ", "))
		c := p.client()
		stream, err := c.js.Stream(c.ctx, "METER")
		do(t, err)
		c.awaitContents(stream, want...)
	}
}

// checkOutage tells every story around an outage of a node, which returns the place that takes over.
func checkOutage(t *testing.T, before place, outage func() place) {
	checks := map[string]func(*testing.T, place){}
	for name, story := range outageStories {
		checks[name] = story(t, before)
	}
	after := outage()
	for name, verify := range checks {
		t.Run(name, func(t *testing.T) {
			after.t = t
			verify(t, after)
		})
	}
}

// startBroker starts a cluster with further tables in its configuration. It returns the leader, and the place of each node.
func startBroker(t *testing.T, size int, tables string) (*cluster, *node, map[*node]place) {
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, size)
	c.stan = tables
	places := map[*node]place{}
	for n, address := range c.listenForMQTT(t, "") {
		places[n] = place{t: t, mqtt: address, nats: n.clientURL()}
	}
	return c, c.startFormed(t), places
}

func TestDevicesGoOnAfterAnOutage(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	t.Run("the only node crashes", func(t *testing.T) {
		c, n, places := startBroker(t, 1, "")
		checkOutage(t, places[n], func() place {
			n.kill(t)
			n.start(t)
			return places[c.waitReady(t)]
		})
	})
	for name, end := range map[string]func(*node, *testing.T){
		"the leader dies":  func(n *node, t *testing.T) { n.kill(t) },
		"the leader stops": func(n *node, t *testing.T) { n.stop(t) },
	} {
		t.Run(name, func(t *testing.T) {
			c, leader, places := startBroker(t, 3, "")
			checkOutage(t, places[leader], func() place {
				end(leader, t)
				return places[c.others(leader, c.waitReady(t))[0]]
			})
		})
	}
}

func TestDevicesGoOnAtALeaderThatWasKilledAndWiped(t *testing.T) {
	c, leader, places := startBroker(t, 3, "")
	checkOutage(t, places[leader], func() place {
		leader.kill(t)
		leader.wipe(t)
		leader.start(t)
		c.waitFormed(t)
		return places[leader]
	})
}

func TestDevicesGoOnAfterARestore(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	t.Run("of a backup", func(t *testing.T) {
		c, n, places := startBroker(t, 1, "")
		checkOutage(t, places[n], func() place {
			file := filepath.Join(t.TempDir(), "backup")
			n.run(t, 0, "backup", "--file", file)
			n.kill(t)
			n.wipe(t)
			n.restore(t, file, nil)
			n.start(t)
			return places[c.waitReady(t)]
		})
	})
	t.Run("of the archive", func(t *testing.T) {
		c, n, places := startBroker(t, 1, archiveTable)
		checkOutage(t, places[n], func() place {
			n.stop(t)
			n.wipe(t)
			mustPipe(t, "restore", "--archive", n.path("archive"), "-c", n.path("holdfast.toml"))
			n.start(t)
			return places[c.waitReady(t)]
		})
	})
}

func TestDevicesFollowTheirStreamsToAnotherAccount(t *testing.T) {
	tier.Long(t)
	c, n, places := startBroker(t, 1, "")
	checkOutage(t, places[n], func() place {
		n.kill(t)
		c.configureAll(t, fmt.Sprintf("accounts { APP { jetstream: enabled, users: [{user: app, password: app}] } }\nmqtt { listen: %q }", places[n].mqtt), "")
		n.start(t)
		c.waitReady(t)
		n.run(t, 0, "move", "--from", "$G", "--to", "APP", "--yes")
		return places[n].as("app")
	})
}

// Somebody has run `mosquitto_sub -c -i laptop -q 1 -t 'plant/+'` once.
func TestAnAbandonedSessionNeverFillsTheStore(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	const storeMiB, payloadBytes = 16, 64 << 10
	c := newCluster(t, 1)
	n := c.nodes[0]
	p := place{t: t, mqtt: c.listenForMQTT(t, "")[n], nats: n.clientURL()}
	n.limitStore(t, c, storeMiB)
	client := newClient(t, c.startFormed(t))
	client.create(streamOf("orders"))
	p.session("laptop").Subscribes(1, "plant/+").Leaves()
	p.session("door").Subscribes(1, "door").Leaves()
	publisher := p.clean()
	publisher.Publishes(1, "door", "open")
	// A burst may have to wait until the store has reclaimed the space of the dropped messages.
	sensor := newDevice(t, p.mqtt, 1, cleanSession)
	for range 2 * storeMiB << 20 / payloadBytes {
		eventually(t, readyLimit, "the store stays full", func() error { return sensor.publish("plant/a", strings.Repeat("x", payloadBytes)) })
	}
	eventually(t, readyLimit, "the stream refuses a message", func() error {
		_, err := client.js.Publish(client.ctx, "orders.new", []byte("eggs"))
		return err
	})
	p.session("door").Gets("door open")
}

// Home Assistant subscribes to 500 filters at once with a subscription identifier, and reads their retained messages.
func TestAStartLikeThatOfHomeAssistantGetsEveryRetainedMessage(t *testing.T) {
	tier.Long(t)
	const filters, messages = 500, 10_000
	c, leader, places := startBroker(t, 3, "")
	publishAll(t, places[leader].clean(), messages, func(i int) *packet.Packet {
		return mqttclient.Retained(1, fmt.Sprintf("home/%d/%d/config", i%filters, i), `{"name": "a sensor"}`)
	})
	leader.kill(t)
	follower := c.others(leader, c.waitReady(t))[0]

	began := time.Now()
	d := places[follower].device(mqttclient.Options{Version: packet.V5, ID: "home-assistant"})
	request := &packet.Packet{Type: packet.Subscribe, ID: 1, Properties: &packet.Properties{SubscriptionIDs: []uint32{7}}}
	for i := range filters {
		request.Filters = append(request.Filters, packet.Filter{Filter: fmt.Sprintf("home/%d/+/config", i)})
	}
	response, err := d.Exchange(request, packet.SubAck)
	do(t, err)
	check(t, "a filter is refused", slices.ContainsFunc(response.Reasons, packet.Reason.Failed), false)
	topics := map[string]bool{}
	for range messages {
		m := d.Take()
		check(t, "the retain flag and the identifiers", fmt.Sprint(m.Retain, m.Properties.SubscriptionIDs), "true [7]")
		topics[m.Topic] = true
	}
	check(t, "topics", len(topics), messages)
	t.Logf("the start took %v", time.Since(began))
}
