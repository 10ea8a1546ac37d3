package integration

import (
	"crypto/rand"
	"fmt"
	"testing"

	"holdfast/test/servers/mqttclient"
)

// This file has the stories of TestDevicesAndProgramsFollowTheRules that concern leaf links and imports.

func aSessionDrawsNoTrafficOfPrograms(t *testing.T, hub world, site place) {
	payload := make([]byte, 100_000) // far more than the bytes of a barrier
	rand.Read(payload)
	all := append(world{site}, hub...)
	checkIdle := func(session string, traffic func(*client)) {
		awaitInterest(all...)
		for _, p := range hub {
			_, before := site.uplink.Carried()
			traffic(p.client())
			awaitInterest(p, site)
			_, after := site.uplink.Carried()
			if drawn := int(after - before); drawn >= len(payload)/2 {
				t.Errorf("the %s session has drawn %d bytes", session, drawn)
			}
		}
	}
	awaitInterest(all...)
	laptop := site.session("laptop").Subscribes(1, "#")
	checkIdle("connected", func(c *client) { c.useBucket(payload) })
	laptop.Leaves()
	all.awaitNoResponders("nobody.home")
	checkIdle("absent", func(c *client) {
		must(t, c.nc.Publish("chatter", payload))
		c.useBucket(payload)
	})
}

// checkCrossing lets a device at each place publish to a session for #, which is first absent and then connected. Nothing else
// subscribes to these topics, because that would draw them across. The payloads repeat, as those of sensors do.
func checkCrossing(t *testing.T, from, to world, barrier func(), denied ...string) {
	id, home := randomWord(), to[len(to)/2]
	publish := func(p place) (passed []string) {
		publisher := p.clean()
		for _, topic := range denied {
			publisher.Publishes(1, topic, "denied")
		}
		for _, text := range []string{"same", "same", "last"} {
			publisher.Publishes(1, "open/a/b", text)
			passed = append(passed, "open/a/b "+text)
		}
		return passed
	}
	gets := func(d *mqttclient.Client, when string, messages []string) {
		for _, want := range messages {
			m := takeBeyondBarriers(d)
			if mqttclient.Text(m) != want || m.QoS != 1 {
				t.Fatalf("the session was %s, and gets %q with QoS %d, want %q", when, mqttclient.Text(m), m.QoS, want)
			}
		}
	}
	d := home.session(id).Subscribes(1, "#")
	for i, p := range from {
		d.Leaves()
		from.awaitNoResponders("open.a.b")
		barrier()
		passed := publish(p)
		barrier()
		d = home.session(id)
		gets(d, fmt.Sprint("absent for place ", i), passed)
		barrier()
		gets(d, fmt.Sprint("connected for place ", i), publish(p))
	}
	barrier()
	home.clean().Publishes(1, "end", "now")
	gets(d, "at its end", []string{"end now"})
	home.device(mqttclient.Options{ID: id}).Leaves() // a clean start ends the session
}

// crossesBothWays returns the story of a link that passes open/a/b, and not the denied topics.
func crossesBothWays(denied ...string) func(*testing.T, world, place) {
	return func(t *testing.T, hub world, site place) {
		barrier := func() { awaitInterest(append(world{site}, hub...)...) }
		barrier()
		t.Log("from the site to the hub")
		checkCrossing(t, world{site}, hub, barrier, denied...)
		t.Log("from the hub to the site")
		checkCrossing(t, hub, world{site}, barrier, denied...)
	}
}

func crossesAnImport(t *testing.T, importer world, _ place) {
	exporter := importer.as("exporter")
	barrier := func() {
		awaitInterest(importer...)
		awaitInterest(exporter...)
	}
	checkCrossing(t, exporter, importer, barrier, "secret/a/b")
}

// So many filters share the leader's subscriptions. The session is first at the leader, and then at the other members.
func aLargeFleetGetsEachFarMessageOnce(t *testing.T, hub world, site place) {
	filters, publisher := numbered("fleet/", 1100), site.clean()
	publish := func(text string) (sent []string) {
		awaitInterest(append(world{site}, hub...)...)
		publisher.Publishes(1, "fleet/unwanted", text)
		for _, topic := range []string{filters[0], filters[len(filters)-1]} {
			publisher.Publishes(1, topic, text)
			publisher.Publishes(1, topic, text)
			sent = append(sent, topic+" "+text, topic+" "+text)
		}
		return sent
	}
	hub[0].session("fleet").Subscribes(1, filters...).Leaves()
	for _, p := range hub {
		queued := publish("absent")
		d := p.session("fleet")
		d.Gets(queued...)
		d.Gets(publish("connected")...)
		d.Leaves()
	}
}
