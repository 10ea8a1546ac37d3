package regression

import (
	"fmt"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
)

var deviceUsers = map[string]string{
	"device": "publish = [\"@.*\"]\nsubscribe = [\"@.*\"]",
	"screen": `subscribe = ["@.*"]`,
}

// device connects a role with MQTT 3.1.1. The program must end the connection within its round.
func (r *run) device(role string, o mqttclient.Options) *mqttclient.Client {
	o.User = r.id + role
	o.Password = password
	o.ID = o.User
	return mqttclient.Connect(r.t, r.mqtt, o)
}

func describeMessage(p *packet.Packet) string {
	return fmt.Sprintf("%s with QoS %d, retained %t", mqttclient.Text(p), p.QoS, p.Retain)
}

// sensor publishes to a stream, a NATS subscriber and another device. A NATS client sends it a command.
func sensor(qos byte) program {
	p := program{name: fmt.Sprint("sensor with QoS ", qos), users: deviceUsers}
	p.setUp = func(r *run) { r.addStream(nats.StreamConfig{Name: r.id, Subjects: []string{r.id + ".reading"}}) }
	p.round = func(r *run) {
		readings := r.subscription("screen", "@.reading")
		screen := r.device("screen", mqttclient.Options{}).Subscribes(qos, r.id+"/reading")
		device := r.device("device", mqttclient.Options{}).Subscribes(qos, r.id+"/command")
		device.Publishes(qos, r.id+"/reading", fmt.Sprint(r.random.IntN(1000)))
		r.note("received by MQTT", describeMessage(screen.Take()))
		m, err := readings.NextMsg(timeout)
		check(r.t, err)
		r.note("received by NATS", string(m.Data))
		r.send("admin", &nats.Msg{Subject: "@.command", Data: []byte("calibrate")})
		r.note("command", describeMessage(device.Take()))
		screen.Leaves()
		device.Leaves()
	}
	return p
}

// sleepingDevice has a persistent session, in which a message waits from each round to the next.
func sleepingDevice() program {
	persistent := mqttclient.Options{Persistent: true}
	var sent int
	send := func(r *run) {
		sent++
		device := r.device("device", mqttclient.Options{})
		device.Publishes(1, r.id+"/job", fmt.Sprint(sent))
		device.Leaves()
	}
	p := program{name: "sleeping device", users: deviceUsers}
	p.setUp = func(r *run) {
		r.device("screen", persistent).Subscribes(1, r.id+"/job").Leaves()
		send(r)
	}
	p.round = func(r *run) {
		screen := r.device("screen", persistent)
		r.note("session", screen.SessionPresent)
		m := screen.Take()
		for m.Duplicate && string(m.Payload) != fmt.Sprint(sent) { // QoS 1 allows a repetition after a restart
			m = screen.Take()
		}
		r.note("received", describeMessage(m))
		screen.Leaves()
		send(r)
	}
	return p
}

// failingDevice retains its state, and then leaves a will.
func failingDevice() program {
	return program{name: "failing device", users: deviceUsers, round: func(r *run) {
		topic := fmt.Sprint(r.id, "/", r.random.Uint64())
		device := r.device("device", mqttclient.Options{Will: &packet.Will{Topic: topic, Payload: []byte("offline"), QoS: 1, Retain: true}})
		device.Retains(topic, "online")
		screen := r.device("screen", mqttclient.Options{}).Subscribes(1, topic)
		r.note("state", describeMessage(screen.Take()))
		device.Close()
		r.note("will", describeMessage(screen.Take()))
		screen.Leaves()
	}}
}
