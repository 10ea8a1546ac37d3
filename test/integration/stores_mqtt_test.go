package integration

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

var keepMQTT = flag.String("keep-mqtt", "", "write a store with MQTT state to testdata/mqtt under this `NAME`")

// The packets that only the kept stores need.
const (
	mqttPublishOnce = 0x34
	mqttPing        = 0xc0
	mqttPong        = 0xd0
	mqttDisconnect  = 0xe0
)

// unreleasedID is the packet ID of the publish whose sender has got PUBREC, and has sent no PUBREL.
const unreleasedID = "\x00\x07"

func TestMQTTSessionsOfEveryReleaseGoOn(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	const dir = "testdata/mqtt"
	if *keepMQTT != "" {
		n, address := mqttStoreOwner(t)
		n.start(t)
		fillMQTT(t, newClientOf(t, n), address)
		n.stop(t)
		packStore(t, n.store(), filepath.Join(dir, *keepMQTT+".tar.gz"))
	}
	archives, err := filepath.Glob(filepath.Join(dir, "*.tar.gz"))
	if err != nil || len(archives) == 0 {
		t.Fatalf("no stores: %v", err)
	}
	for _, archive := range archives {
		isOfGateway := filepath.Base(archive) == "release-0.7.tar.gz"
		for _, finalizes := range []bool{false, true} {
			t.Run(fmt.Sprint(filepath.Base(archive), " finalized ", finalizes), func(t *testing.T) {
				t.Parallel()
				n, address := mqttStoreOwner(t)
				unpackStore(t, archive, n.store())
				n.start(t)
				app := newClientOf(t, n)
				if finalizes {
					plan := n.run(t, 0, "upgrade", "--finalize", "--yes")
					check(t, "the plan names a conversion", strings.Contains(plan, "converted"), isOfGateway)
				}
				if finalizes && isOfGateway {
					awaitConverted(t, app, "$MQTT_qos2in") // it has the message without a PUBREL
				}
				if finalizes && !isOfGateway {
					connectMQTT(t, address, "probe").leave() // its commit follows the conversion of the queues
					n.kill(t)
					n.start(t)
					app = newClientOf(t, n)
				}
				verifyMQTT(t, app, address)
				awaitKeptRetained(t, address)
			})
		}
	}
}

func mqttStoreOwner(t *testing.T) (n *node, address string) {
	c := newCluster(t, 1)
	c.name = "kept"
	return c.nodes[0], c.listenForMQTT(t, "")[c.nodes[0]]
}

// fillMQTT leaves retained messages, absent sessions with waiting messages, and a message at each step of QoS 2.
func fillMQTT(t *testing.T, app *client, address string) {
	app.create(jetstream.StreamConfig{Name: "METERS", Subjects: []string{"meters.>"}})
	sender := connectMQTT(t, address, "sender")
	sender.publish(mqttRetain, "windows/1", "replaced")
	sender.publish(mqttRetain, "windows/1", "open")
	sender.publish(mqttRetain, "windows/2", "shut")
	sender.publish(mqttRetain, "windows/3", "deleted")
	sender.publish(mqttRetain, "windows/3", "")

	doors := connectMQTT(t, address, "doors")
	doors.subscribe("doors/+")
	sender.publish(0, "doors/1", "acknowledged")
	doors.receive("doors/1", "acknowledged")
	doors.leave()
	meters := connectMQTT(t, address, "meters")
	meters.subscribeOnce("meters/#")
	meters.leave()

	withoutPubRec := connectMQTT(t, address, "without-pubrec")
	withoutPubRec.subscribeOnce("valves/1")
	withoutPubComp := connectMQTT(t, address, "without-pubcomp")
	withoutPubComp.subscribeOnce("valves/1")
	sender.publishOnce("valves/1", "in flight")
	withoutPubRec.awaitPublish("valves/1", "in flight")
	withoutPubRec.leave()
	withoutPubComp.send(mqttReceived, withoutPubComp.awaitPublish("valves/1", "in flight"))
	check(t, "the packet ID of PUBREL", withoutPubComp.await(mqttRelease), "\x00\x01")
	withoutPubComp.leave()

	sender.publish(0, "doors/2", "first")
	sender.publish(0, "doors/3", "second")
	sender.publishOnce("meters/1", "released")
	sender.send(mqttPublishOnce, mqttText("meters/2")+unreleasedID+"unreleased")
	sender.await(mqttReceived)
	sender.leave()
}

// verifyMQTT subscribes to nothing. A new message behind the kept ones shows that each subscription lasts, and that nothing repeats.
func verifyMQTT(t *testing.T, app *client, address string) {
	sender := connectMQTT(t, address, "sender")
	sender.send(mqttRelease, unreleasedID)
	check(t, "the packet ID of PUBCOMP", sender.await(mqttComplete), unreleasedID)

	doors := connectMQTT(t, address, "doors")
	doors.receive("doors/2", "first")
	doors.receive("doors/3", "second")
	sender.publish(0, "doors/4", "new")
	doors.receive("doors/4", "new")

	meters := connectMQTT(t, address, "meters")
	ids := []string{meters.awaitPublish("meters/1", "released"), meters.awaitPublish("meters/2", "unreleased")}
	for _, id := range ids {
		meters.complete(id)
	}
	sender.publishOnce("meters/3", "new")
	meters.awaitPublish("meters/3", "new")
	stream, err := app.js.Stream(app.ctx, "METERS")
	must(t, err)
	check(t, "the stored messages", strings.Join(app.contents(stream), " "), "released unreleased new")

	withoutPubRec := connectMQTT(t, address, "without-pubrec")
	withoutPubRec.completeReleases()
	withoutPubRec.complete(withoutPubRec.awaitPublish("valves/1", "in flight"))
	withoutPubComp := connectMQTT(t, address, "without-pubcomp")
	check(t, "the packet ID of PUBREL", withoutPubComp.await(mqttRelease), "\x00\x01")
	withoutPubComp.send(mqttComplete, "\x00\x01")
	sender.publishOnce("valves/1", "new")
	withoutPubRec.awaitPublish("valves/1", "new")
	withoutPubComp.awaitPublish("valves/1", "new")
}

// awaitKeptRetained waits, because a server reads the retained messages in the background.
func awaitKeptRetained(t *testing.T, address string) {
	eventually(t, readyLimit, "the retained messages", func() error {
		c := connectMQTTWith(t, address, "", mqttClean, "")
		defer c.conn.Close()
		c.send(mqttSubscribe, "\x00\x01"+mqttText("windows/+")+"\x00")
		c.await(mqttSubscribed)
		c.send(mqttPing, "")
		var got []string
		for {
			next, err := c.in.Peek(1)
			must(t, err)
			if next[0] == mqttPong {
				break
			}
			got = append(got, c.await(mqttPublish))
		}
		slices.Sort(got)
		if !slices.Equal(got, []string{mqttText("windows/1") + "open", mqttText("windows/2") + "shut"}) {
			return fmt.Errorf("they are %q", got)
		}
		return nil
	})
}

// leave returns when the server has closed the connection.
func (c *mqttClient) leave() {
	c.t.Helper()
	c.send(mqttDisconnect, "")
	if kind, err := c.in.ReadByte(); err == nil {
		c.t.Fatalf("got a packet %#x after DISCONNECT", kind)
	}
}

func (c *mqttClient) subscribeOnce(filter string) {
	c.t.Helper()
	c.send(mqttSubscribe, "\x00\x01"+mqttText(filter)+"\x02")
	check(c.t, "the response to the subscription", c.await(mqttSubscribed), "\x00\x01\x02")
}

func (c *mqttClient) publishOnce(topic, payload string) {
	c.t.Helper()
	c.send(mqttPublishOnce, mqttText(topic)+"\x00\x02"+payload)
	c.send(mqttRelease, c.await(mqttReceived))
	c.await(mqttComplete)
}

// awaitPublish returns the packet ID of a message, and does not acknowledge it.
func (c *mqttClient) awaitPublish(topic, payload string) (id string) {
	c.t.Helper()
	m := c.await(mqttPublish)
	rest, hasTopic := strings.CutPrefix(m, mqttText(topic))
	if !hasTopic || rest[2:] != payload {
		c.t.Fatalf("got %q, want %s on %s", m, payload, topic)
	}
	return rest[:2]
}

// completeReleases responds to each PUBREL until another packet comes. A conversion releases the IDs that may be open.
func (c *mqttClient) completeReleases() {
	c.t.Helper()
	for {
		next, err := c.in.Peek(1)
		must(c.t, err)
		if next[0] != mqttRelease {
			return
		}
		c.send(mqttComplete, c.await(mqttRelease))
	}
}

// complete acknowledges a message with QoS 2.
func (c *mqttClient) complete(id string) {
	c.t.Helper()
	c.send(mqttReceived, id)
	check(c.t, "the packet ID of PUBREL", c.await(mqttRelease), id)
	c.send(mqttComplete, id)
}
