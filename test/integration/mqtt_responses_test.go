package integration

import (
	"fmt"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

// The rule: who subscribes and then asks a device gets its response, at any member.
//
// These requests take the log, and the subscriptions take NATS. So a request can reach the device's member first.
func TestAResponseReachesANewSubscription(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	addresses := c.listenForMQTT(t, worldAccounts)
	leader := c.startFormed(t)
	const pairs, requests = 12, 300
	var all sync.WaitGroup
	for i := range 2 * pairs {
		all.Go(func() {
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				w := c.world(t, leader, addresses)
				otherMembers := []place{w[0], w[2]}
				topic, at := fmt.Sprint("valve", i), otherMembers[i%2]
				valve := w[1].device(mqttclient.Options{Version: packet.V5, ID: topic, Persistent: true}).Subscribes(1, topic+"/set")
				respond := func() { valve.Publishes(0, valve.Take().Properties.ResponseTopic, "open") }
				if i < pairs {
					askThroughStream(at, topic, requests, respond)
				} else {
					askAsDevice(at, topic, requests, respond)
				}
			})
		})
	}
	all.Wait()
}

func askThroughStream(p place, root string, requests int, respond func()) {
	c, config := p.client(), streamOf(root)
	config.NoAck = true
	c.create(config)
	for range requests {
		inbox := nats.NewInbox()
		responses, err := c.nc.SubscribeSync(inbox)
		do(p.t, err, c.nc.PublishRequest(root+".set", inbox, nil))
		respond()
		hears(p.t, responses, inbox+" open")
		do(p.t, responses.Unsubscribe())
	}
}

func askAsDevice(p place, root string, requests int, respond func()) {
	d := p.device(mqttclient.Options{Version: packet.V5})
	for _, topic := range numbered("responses/"+root+"/", requests) {
		request := mqttclient.Message(1, root+"/set", "")
		request.Properties = &packet.Properties{ResponseTopic: topic}
		do(p.t, d.Subscribes(0, topic).Publish(request))
		respond()
		d.Gets(topic + " open")
	}
}
