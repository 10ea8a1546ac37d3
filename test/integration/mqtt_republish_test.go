package integration

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

// republishingStream stores the subjects below one token, and republishes them below another.
func republishingStream(from, to string) jetstream.StreamConfig {
	config := streamOf(from)
	config.AllowDirect = true
	config.RePublish = &jetstream.RePublish{Source: from + ".>", Destination: to + ".>"}
	return config
}

func TestAKilledLeaderLosesNoRepublishedMessageOfASession(t *testing.T) {
	tier.Long(t)
	const sensors, readings = 8, 100
	c, leader, places := startBroker(t, 3, "")
	p := places[c.others(leader)[0]]
	client := p.client()
	stream := client.create(republishingStream("in", "out"))
	p.session("away").Subscribes(1, "out/#").Leaves()

	var halfway, done sync.WaitGroup
	for i := range sensors {
		sensor := p.clean()
		halfway.Add(1)
		done.Go(func() {
			reachHalfway := sync.OnceFunc(halfway.Done)
			defer reachHalfway()
			// A connection may end with the leader. The stream shows which readings count.
			for n := 0; n < readings && sensor.Publish(mqttclient.Message(1, "in/a", fmt.Sprint(i, "-", n))) == nil; n++ {
				if n == readings/2 {
					reachHalfway()
				}
			}
		})
	}
	halfway.Wait()
	leader.kill(t)
	c.waitReady(t)
	done.Wait()

	p.clean().Publishes(1, "in/a", "end")
	stored, session := client.contents(stream), p.session("away")
	for _, payload := range stored[:slices.Index(stored, "end")+1] {
		session.Gets("out/a " + payload)
	}
	if !slices.Contains(stored, "end") || len(stored) <= sensors*readings/2 {
		t.Errorf("the stream has only %q", stored)
	}
}

func TestSessionsTellRepublishedMessagesFromOthers(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	addresses := c.listenForMQTT(t, worldAccounts)
	leader := c.startFormed(t)
	w := c.world(t, leader, addresses)
	client, sensor := w[0].client(), w[1].clean()

	// The copy in SECOND has the headers of a republish, and so has the response to its direct get.
	first, second := republishingStream("first", "second"), streamOf("second")
	second.AllowDirect = true
	client.create(first)
	copies := client.create(second)
	sensor.Publishes(1, "first/a", "stored")
	client.awaitContents(copies, "stored")
	w[1].session("away").Subscribes(1, "responses/#").Leaves()
	present := w[2].session("present").Subscribes(1, "responses/heard")
	for _, p := range w {
		nc := p.client().nc
		for _, reply := range []string{"responses.unheard", "responses.heard"} {
			response := p.listen(reply)
			awaitInterest(w...)
			do(t, nc.PublishRequest("$JS.API.DIRECT.GET.SECOND", reply, []byte(`{"seq":1}`)))
			hears(t, response, reply+" stored")
			do(t, response.Unsubscribe())
		}
		got := present.Take()
		check(t, "the response at a connected session", fmt.Sprint(mqttclient.Text(got), " with QoS ", got.QoS), "responses/heard stored with QoS 0")
	}
	sensor.Publishes(1, "responses/end", "end")
	w[0].session("away").Gets("responses/end end")

	// A mapping and an import give a republished message another subject.
	client.create(republishingStream("new", "old"))
	client.create(republishingStream("private", "exported"))
	w[1].session("mapped").Subscribes(1, "old/#", "mapped/#").Leaves()
	w[1].session("exporter").Subscribes(1, "exported/#").Leaves()
	w[1].as("b").session("importer").Subscribes(1, "imported/#").Leaves()
	for _, payload := range numbered("reading", 2) {
		sensor.Publishes(1, "new/a", payload)
		sensor.Publishes(1, "private/a", payload)
	}
	w[2].session("mapped").Gets(numbered("mapped/a reading", 2)...)
	w[2].session("exporter").Gets(numbered("exported/a reading", 2)...)
	w[2].as("b").session("importer").Gets(numbered("imported/exported/a reading", 2)...)
}
