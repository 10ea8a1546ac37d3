package integration

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
)

// hasDevices reports whether a kept store has the state of the MQTT broker.
func hasDevices(name string) bool { return strings.Contains(name, "devices") }

// fillDevices leaves an absent session with a queue, a shared subscription, a retained message, and a will that waits for its delay.
func fillDevices(t *testing.T, address string) {
	t.Helper()
	persistent(t, address, "panel").Subscribes(2, "doors/+", "state/+").Leaves()
	persistent(t, address, "worker").Subscribes(1, "$share/workers/tasks").Leaves()
	sensor := persistent(t, address, "sensor")
	sensor.Publishes(2, "doors/1", "open")
	sensor.Publishes(1, "doors/1", "closed")
	sensor.Publishes(1, "tasks", "first")
	sensor.Retains("mode", "night")
	sensor.Leaves()

	const century = 100 * 365 * 24 * 60 * 60
	will := &packet.Will{Topic: "state/pump", Payload: []byte("offline"), QoS: 1, Properties: &packet.Properties{WillDelay: century}}
	pump := mqttclient.Connect(t, address, mqttclient.Options{Version: packet.V5, ID: "pump", Persistent: true, Will: will})
	do(t, pump.Send(&packet.Packet{Type: packet.Disconnect, Reason: packet.DisconnectWithWill, Properties: &packet.Properties{SessionExpiry: new(uint32(century))}}))
	pump.Ends()
	persistent(t, address, "sensor").Leaves() // its CONNACK follows the commit of the pump's end
}

func verifyDevices(t *testing.T, address string) {
	t.Helper()
	panel := persistent(t, address, "panel")
	check(t, "the panel has its session", panel.SessionPresent, true)
	panel.Gets("doors/1 open", "doors/1 closed")
	persistent(t, address, "worker").Gets("tasks first")
	mqttclient.Connect(t, address, mqttclient.Options{ID: "pump"}).Subscribes(1, "mode").Gets("mode night") // a clean start ends the delay
	panel.Gets("state/pump offline")
}

// hasIdentifiers reports whether a kept store with devices has a session that gets a copy for each subscription identifier.
func hasIdentifiers(name string) bool { return strings.Contains(name, "identifiers") }

var flowsLogin = mqttclient.Options{Version: packet.V5, ID: "flows", Persistent: true}

// fillIdentifiers leaves the copies of one message in flight, and another message waiting.
func fillIdentifiers(t *testing.T, address string) {
	t.Helper()
	flows, button := mqttclient.Connect(t, address, flowsLogin), persistent(t, address, "button")
	for i, filter := range []string{"hall/button", "hall/#"} {
		properties := &packet.Properties{SubscriptionIDs: []uint32{uint32(i + 1)}}
		_, err := flows.Exchange(&packet.Packet{Type: packet.Subscribe, ID: 1, Filters: []packet.Filter{{Filter: filter, QoS: 2}}, Properties: properties}, packet.SubAck)
		do(t, err)
	}
	button.Publishes(2, "hall/button", "first")
	_, err := flows.Next(packet.Publish)
	do(t, err, flows.Send(&packet.Packet{Type: packet.Disconnect, Properties: &packet.Properties{SessionExpiry: new(uint32(math.MaxUint32))}}))
	flows.Ends()
	button.Leaves()
	button = persistent(t, address, "button") // its CONNACK follows the commit of the other connection's end
	button.Publishes(2, "hall/button", "second")
	button.Leaves()
}

func verifyIdentifiers(t *testing.T, address string) {
	t.Helper()
	flows := mqttclient.Connect(t, address, flowsLogin)
	var got []string
	for range 4 {
		p := flows.Take()
		got = append(got, fmt.Sprintf("%s%v", p.Payload, p.Properties.SubscriptionIDs))
	}
	slices.Sort(got)
	check(t, "the copies", strings.Join(got, " "), "first[1] first[2] second[1] second[2]")
}
