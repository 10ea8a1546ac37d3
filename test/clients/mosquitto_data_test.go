package clients

import (
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

var keepDatabase = flag.Bool("keep-database", false, "renew the sample in internal/mosquitto/database/testdata")

// The devices with a session.
var (
	absentValve = mqttclient.Options{ID: "valve", Persistent: true, User: "plumber", Password: "unchecked"}
	absentPanel = mqttclient.Options{ID: "panel", Persistent: true, Version: packet.V5}
	busyPump    = mqttclient.Options{ID: "pump", Persistent: true}
)

// heldPacketID is that of the pump's message which awaits its PUBREL.
const heldPacketID = 77

func (s *site) startBroker(t *testing.T, address, log string, words ...string) *servers.Process {
	process := s.startAt(t, servers.Here(), log, words...)
	wait.For(t, servers.Timeout, "the broker", func() error {
		conn, err := mqttclient.Dial(address, mqttclient.Options{ID: "probe"})
		if err == nil {
			conn.Close()
		}
		return err
	})
	return process
}

func nextPacket(t *testing.T, c *mqttclient.Client, kind packet.Type) *packet.Packet {
	t.Helper()
	p, err := c.Next(kind)
	must(t, err)
	return p
}

// leaveWorkUnfinished gives a broker each kind of state. It returns the packet IDs of the pump's two open deliveries.
func leaveWorkUnfinished(t *testing.T, address string) (released, unanswered uint16) {
	mqttclient.Connect(t, address, absentValve).Subscribes(1, "cmd/#", "/odd level/v1.2").Leaves()
	panel := mqttclient.Connect(t, address, absentPanel)
	must(t, panel.Send(&packet.Packet{
		Type: packet.Subscribe, ID: 1, Properties: &packet.Properties{SubscriptionIDs: []uint32{300}},
		Filters: []packet.Filter{{Filter: "cmd/all", QoS: 2, RetainAsPublished: true}},
	}))
	nextPacket(t, panel, packet.SubAck)
	panel.Leaves()
	pump := mqttclient.Connect(t, address, busyPump).Subscribes(2, "dose")

	sender := mqttclient.Connect(t, address, mqttclient.Options{ID: "sender", Version: packet.V5})
	described := mqttclient.Retained(2, "cmd/all", "stop")
	described.Properties = &packet.Properties{ContentType: new("text/plain"), MessageExpiry: new(uint32(3600))}
	must(t, sender.Publish(described))
	sender.Publishes(1, "/odd level/v1.2", "open")
	sender.Retains("state/door", "shut")
	sender.Publishes(2, "dose", "1")
	sender.Publishes(2, "dose", "2")

	released, unanswered = nextPacket(t, pump, packet.Publish).ID, nextPacket(t, pump, packet.Publish).ID
	held := mqttclient.Message(2, "cmd/valve", "held")
	held.ID = heldPacketID
	must(t, pump.Send(&packet.Packet{Type: packet.PubRec, ID: released}, held))
	nextPacket(t, pump, packet.PubRec)
	return released, unanswered
}

func finishWork(t *testing.T, address string, released, unanswered uint16) {
	pump := mqttclient.Connect(t, address, busyPump)
	release, repeated := nextPacket(t, pump, packet.PubRel), nextPacket(t, pump, packet.Publish)
	if !pump.SessionPresent || release.ID != released || repeated.ID != unanswered || !repeated.Duplicate || string(repeated.Payload) != "2" {
		t.Errorf("the pump has got %+v and %+v, want the IDs %d and %d", release, repeated, released, unanswered)
	}
	held := mqttclient.Message(2, "cmd/valve", "held")
	held.ID, held.Duplicate = heldPacketID, true
	must(t, pump.Send(held, &packet.Packet{Type: packet.PubRel, ID: heldPacketID}))
	nextPacket(t, pump, packet.PubComp)

	sender := mqttclient.Connect(t, address, mqttclient.Options{ID: "sender"})
	sender.Publishes(1, "/odd level/v1.2", "new")
	mqttclient.Connect(t, address, absentValve).Gets("cmd/all stop", "/odd level/v1.2 open", "cmd/valve held", "/odd level/v1.2 new")
	got := mqttclient.Connect(t, address, absentPanel).Take()
	p := got.Properties
	hasProperties := *p.ContentType == "text/plain" && *p.MessageExpiry <= 3600 && slices.Equal(p.SubscriptionIDs, []uint32{300})
	if got.QoS != 2 || !got.Retain || !hasProperties {
		t.Errorf("the panel has got %+v with %+v", got, p)
	}
	sender.Subscribes(1, "state/#").Gets("state/door shut")
}

func TestDevicesGoOnWhereMosquittoHasStopped(t *testing.T) {
	tier.Long(t)
	broker, err := filepath.Abs(tier.Program(t, "mosquitto", root+".tools/mosquitto/usr/sbin/mosquitto"))
	must(t, err)
	t.Parallel()
	s, address := newSite(t), servers.Address(t)
	host, port, _ := net.SplitHostPort(address)
	conf := fmt.Sprintf("user root\nlistener %s %s\nallow_anonymous true\npersistence true\n", port, host)
	must(t, os.WriteFile(s.path("mosquitto.conf"), []byte(conf), 0o600))
	mosquitto := s.startBroker(t, address, "mosquitto.log", broker, "-c", "mosquitto.conf")
	released, unanswered := leaveWorkUnfinished(t, address)
	mosquitto.Stop(servers.Timeout)
	saved := read(t, s.path("mosquitto.db"))
	if *keepDatabase {
		must(t, os.WriteFile(root+"internal/mosquitto/database/testdata/mosquitto.db", []byte(saved), 0o644))
	}

	t.Log(s.run(t, "holdfast migrate --from-mosquitto mosquitto.conf --store store"))
	s.startBroker(t, address, "node.log",
		holdfast(), "run", "--mosquitto", "mosquitto.conf", "--store", "store", "--listen", "127.0.0.1:0", "--monitor", "127.0.0.1:0")
	finishWork(t, address, released, unanswered)
	if read(t, s.path("mosquitto.db")) != saved {
		t.Error("the database has changed")
	}
}
