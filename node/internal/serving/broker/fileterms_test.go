package broker

import (
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/internal/serving/broker/device"
)

func TestARandomIDOfThePortCountsAsAssigned(t *testing.T) {
	r := newRig(t)
	terms := &device.FileTerms{HasAssignedID: true, HasRandomID: true}
	c := &client{rig: r, version: packet.V5, login: device.Login{MaxPacketBytes: rigPacketBytes, File: terms}}
	r.clients = append(r.clients, c)
	c.send(packet.Packet{Type: packet.Connect, Login: &packet.Login{Version: packet.V5, ClientID: "auto-1", CleanStart: true}})
	expect(t, "the ID is assigned", r.broker.host.byID["auto-1"].terms.isNamedByHost, true)
}
