package broker

import (
	"strings"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/internal/serving/broker/device"
)

func TestConnAckAnnouncesThatQoS2IsRejected(t *testing.T) {
	for _, rejects := range []bool{false, true} {
		c := &client{rig: newRig(t), version: packet.V5, login: device.Login{MaxPacketBytes: rigPacketBytes, RejectsQoS2: rejects}}
		c.send(packet.Packet{Type: packet.Connect, Login: &packet.Login{Version: packet.V5, ClientID: "pump"}})
		highest := c.received[0].Properties.MaximumQoS
		expect(t, "the maximum QoS is 1", highest != nil && *highest == 1, rejects)
	}
}

type reportingClient struct {
	client
	changes []string
}

func (c *reportingClient) Subscribed(pattern, _ string)   { c.changes = append(c.changes, "+"+pattern) }
func (c *reportingClient) Unsubscribed(pattern, _ string) { c.changes = append(c.changes, "-"+pattern) }

func TestLinkLearnsOfEachSubscriptionOnce(t *testing.T) {
	r := newRig(t)
	c := &reportingClient{client: client{rig: r, version: packet.V5, login: device.Login{MaxPacketBytes: rigPacketBytes}}}
	for _, p := range []packet.Packet{
		{Type: packet.Connect, Login: &packet.Login{Version: packet.V5, ClientID: "pump"}},
		subscribePacket(0, "a/#", "b", "b"),
		{Type: packet.Unsubscribe, ID: 2, Filters: []packet.Filter{{Filter: "b"}}},
	} {
		r.broker.Take(&device.Input{Kind: device.Received, Link: c, Packet: p})
		r.settle()
	}
	expect(t, "the changes", strings.Join(c.changes, " "), "+a.> +b -b")
}
