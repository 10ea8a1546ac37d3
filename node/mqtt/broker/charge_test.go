package broker

import (
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
)

func TestALightConnectionIsChargedLessUntilItGetsRights(t *testing.T) {
	r := newRig(t)
	link := &client{rig: r, version: packet.V5, login: device.Login{MaxPacketBytes: rigPacketBytes}, savedBytes: 4096}
	connect := packet.Packet{Type: packet.Connect, Login: &packet.Login{Version: packet.V5, ClientID: "pump", CleanStart: true}}
	before := r.broker.Queue.ReaderMemory()
	take := func(in device.Input, wantBytes int64) {
		t.Helper()
		in.Link = link
		r.broker.Take(&in)
		r.settle()
		expect(t, "the charge", r.broker.Queue.ReaderMemory()-before, wantBytes)
		expect(t, "the bytes in the status", r.broker.host.connectionsMemory, wantBytes)
	}
	take(device.Input{Kind: device.Received, Packet: connect}, device.ConnectionBytes-4096)
	link.savedBytes = 0
	take(device.Input{Kind: device.Restricted}, device.ConnectionBytes)
	take(device.Input{Kind: device.Restricted}, device.ConnectionBytes)
	take(device.Input{Kind: device.Ended}, 0)
}
