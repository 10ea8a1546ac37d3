package mosquitto

import (
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/tier"
)

const queuesQoS0 = "queue_qos0_messages true\n"

func TestAbsentClientsGetTheSameQoS0AsFromMosquitto(t *testing.T) {
	tier.Long(t)
	const settings = queuesQoS0 + "allow_anonymous true\n"
	theirs, ours := servers.Address(t), servers.Address(t)
	runMosquitto(t, settings+listenerAt(theirs), theirs)
	n := inprocess.New(t, servers.Cluster{Tables: includeTable})
	n.Write("mosquitto.conf", settings+listenerAt(ours))
	n.Start()
	n.AwaitServing()
	// A persistent subscriber sends the markers through the log, behind the messages that they stand for.
	keeper := &client{t: t, address: ours, version: packet.V311}
	keeper.connect(packet.Packet{Type: packet.Connect, Login: &packet.Login{Version: keeper.version, ClientID: "keeper"}})
	keeper.request(packet.Packet{Type: packet.Subscribe, ID: 1, Filters: []packet.Filter{{Filter: "+/marker"}}}, packet.SubAck)
	keeper.hangUp()
	playScripts(t, *seeds/4, [2]string{theirs, ours}, false)
}

func TestAReloadTurnsTheQueueingOfQoS0OnAndOff(t *testing.T) {
	s := startFileSite(t, servers.Cluster{}, "")
	s.logIn(loginOf("admin", "panel"), "#").hangUp()
	sensor := s.logIn(loginOf("admin", "sensor"))
	publish := func(topic string) {
		sensor.send(packet.Packet{Type: packet.Publish, Topic: topic})
		sensor.ping()
	}
	publish("before")
	s.edit("mosquitto.conf", s.settings+queuesQoS0)
	publish("kept")
	s.edit("mosquitto.conf", s.settings)
	publish("after")
	sensor.publish("last")
	s.logIn(loginOf("admin", "panel")).expect("kept", "last")
}
