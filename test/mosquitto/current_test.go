package mosquitto

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/tier"
)

func TestASubscriberEndsWithTheSameValueAsAtMosquitto(t *testing.T) {
	tier.Long(t)
	theirs := []string{startMosquitto(t)}
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			var ours []string
			nodes := inprocess.NewCluster(t, servers.Cluster{Tables: includeTable}, size)
			for i, n := range nodes {
				ours = append(ours, servers.Address(t))
				n.Write("mosquitto.conf", listenerAt(ours[i])+"allow_anonymous true\n")
			}
			nodes.Start()
			for seed := range *seeds {
				name := fmt.Sprintf("v%d-%d", size, seed)
				want, got := valuesDuringSubscribe(t, name, seed, theirs), valuesDuringSubscribe(t, name, seed, ours)
				if !maps.Equal(got, want) {
					t.Errorf("with seed %d, the subscriber ends with %q at Mosquitto and %q at Holdfast", seed, want, got)
				}
			}
		})
	}
}

// valuesDuringSubscribe changes retained values during a SUBSCRIBE. It returns the last value that the subscriber hears on each topic.
func valuesDuringSubscribe(t *testing.T, name string, seed int, addresses []string) map[string]string {
	random := rand.New(rand.NewPCG(uint64(seed), 1))
	connect := func(id string, isClean bool) *client {
		c := &client{t: t, address: addresses[random.Uint64()%uint64(len(addresses))], version: packet.V311}
		c.connect(packet.Packet{Type: packet.Connect, Login: &packet.Login{Version: c.version, ClientID: name + id, CleanStart: isClean}})
		return c
	}
	publisher, subscriber := connect("-p", true), connect("-s", seed%2 == 0)
	sent := uint16(0)
	retain := func(topic string, qos int) {
		sent++
		p := packet.Packet{Type: packet.Publish, Topic: name + topic, Payload: fmt.Append(nil, sent), Retain: true}
		if qos > 0 {
			p.QoS, p.ID = 1, sent
		}
		publisher.send(p)
	}
	const topics, changes = 8, 16
	for topic := range topics {
		retain(fmt.Sprint("/", topic), random.IntN(2))
	}
	publisher.ping()

	subscribesAt := random.IntN(changes)
	for change := range changes {
		if change == subscribesAt {
			filter := packet.Filter{Filter: name + "/+", QoS: byte(random.IntN(2))}
			subscriber.send(packet.Packet{Type: packet.Subscribe, ID: 1, Filters: []packet.Filter{filter}})
		}
		// QoS 1 is rare, because the publisher's later values wait for its commit.
		retain(fmt.Sprint("/", random.IntN(topics)), random.IntN(8)/7)
	}
	subscriber.await(packet.SubAck)

	// One marker follows the values through NATS, and the other through the log.
	retain("/live", 0)
	retain("/logged", 1)
	last := map[string]string{}
	for last[name+"/live"] == "" || last[name+"/logged"] == "" {
		subscriber.await(packet.Publish)
		for _, p := range subscriber.messages {
			last[p.Topic] = string(p.Payload)
		}
	}
	return last
}
