package broker

import (
	"slices"
	"strings"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
)

func TestConnAckAnnouncesThatQoS2IsRejected(t *testing.T) {
	for _, rejects := range []bool{false, true} {
		c := &client{rig: newRig(t), version: packet.V5, login: device.Login{MaxPacketBytes: rigPacketBytes, RejectsQoS2: rejects}}
		c.send(packet.Packet{Type: packet.Connect, Login: &packet.Login{Version: packet.V5, ClientID: "pump"}})
		highest := c.received[0].Properties.MaximumQoS
		expect(t, "the maximum QoS is 1", highest != nil && *highest == 1, rejects)
	}
}

func TestLinkLearnsOfEachSubscriptionOnce(t *testing.T) {
	c := newRig(t).connect("pump", nil)
	c.send(subscribePacket(0, "a/#", "b", "b"))
	c.send(packet.Packet{Type: packet.Unsubscribe, ID: 2, Filters: []packet.Filter{{Filter: "b"}}})
	expect(t, "the changes", strings.Join(c.filterChanges, " "), "+a.> +b -b")
}

func TestLinkLearnsItsAssignedIDAndShowsItsRateLimit(t *testing.T) {
	r := newRig(t)
	c := r.connect("", nil)
	c.rateLimit = device.RateLimit{PerSecond: 10, Slowed: 3}
	peers := slices.Collect(r.broker.Peers())
	expect(t, "the connections", len(peers), 1)
	expect(t, "the client ID", c.assignedID, peers[0].ClientID)
	expect(t, "the limit", peers[0].Limit, c.rateLimit)
}

func TestUnnamedPeersAreThoseWithAnAssignedID(t *testing.T) {
	r := newRig(t)
	unnamed := r.connect("", nil)
	for _, id := range []string{"a", unnamed.assignedID + "0", "pump"} {
		r.connect(id, nil)
	}
	peers := slices.Collect(r.broker.UnnamedPeers())
	expect(t, "the connections", len(peers), 1)
	expect(t, "the client ID", peers[0].ClientID, unnamed.assignedID)
}

func TestOnlyATakeoverDisplacesALink(t *testing.T) {
	r := newRig(t)
	first, second := r.connect("pump", nil), r.connect("pump", nil)
	second.drop(packet.Error{})
	expect(t, "the first is displaced", first.isDisplaced, true)
	expect(t, "the second is displaced", second.isDisplaced, false)
}

func TestAStoredMessageWaitsUntilTheLinkAdmitsIt(t *testing.T) {
	r := newRig(t)
	c := r.connect("pump", expiresAfter(60)).listen("+", 1)
	c.largestAdmitted = 1000
	r.connect("p", nil).send(publishPacket("large", strings.Repeat("x", 2000), 1, nil), publishPacket("small", "y", 1, nil))
	c.expect("")
	c.largestAdmitted = 0
	c.drain()
	c.expect("large=" + strings.Repeat("x", 40) + ", small=y")
}
