package integration

import (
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
