package integration

import (
	"fmt"
	"testing"

	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

func TestTheReadingsOfABridgeReachAllNodesOnceAndInOrder(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	for _, members := range []int{1, 3} {
		t.Run(fmt.Sprint(members, " members"), func(t *testing.T) { bringReadings(t, members) })
	}
}

func bringReadings(t *testing.T, members int) {
	far := newCluster(t, 1)
	farAddress := far.listenForMQTT(t, "")[far.nodes[0]]
	far.startFormed(t)
	cloud := mqttclient.Connect(t, farAddress, mqttclient.Options{ID: "cloud"})
	cloud.Retains("meter", "first")

	c := newCluster(t, members)
	c.stan = fmt.Sprintf("[[mqtt.bridge]]\nname = 'cloud'\naddresses = [%q]\nno_tls = true\nin = ['meter']\nout = ['meter']\n", farAddress)
	addresses := c.listenForMQTT(t, "")
	leader := c.startFormed(t)
	var w world
	var devices []*mqttclient.Client
	for _, n := range c.nodes {
		at := place{t: t, mqtt: addresses[n], nats: n.clientURL()}
		w = append(w, at)
		at.clean().Subscribes(0, "meter").Gets("meter first") // so the bridge has subscribed, and the others get it only as retained
		devices = append(devices, at.clean().Subscribes(1, "meter"), at.session(n.name).Subscribes(0, "meter"))
	}
	allGet(t, devices, "meter first")
	application := w[0].listen("meter")
	awaitInterest(w...)
	cloud.Subscribes(0, "meter").Gets("meter first")
	allHear := func(messages ...string) {
		t.Helper()
		allGet(t, append(devices, cloud), messages...)
		hears(t, application, messages...)
	}

	const readings = 100
	before, err := leader.status()
	must(t, err)
	for i := range readings {
		cloud.Publishes(0, "meter", fmt.Sprint(i))
		allHear(fmt.Sprint("meter ", i))
	}
	after, err := leader.status()
	must(t, err)
	if entries := after.Last - before.Last; members == 1 && entries >= readings/2 { // the bridge may still write its own state
		t.Errorf("%d readings have taken %d entries", readings, entries)
	}

	// Readings and stored messages alternate, and none waits for the one before it.
	var burst []string
	for i := range readings {
		must(t, cloud.Send(mqttclient.Retained(0, "meter", fmt.Sprint("logged ", i))))
		cloud.Publishes(0, "meter", fmt.Sprint(i))
		burst = append(burst, fmt.Sprint("meter logged ", i), fmt.Sprint("meter ", i))
	}
	allHear(burst...)
	cloud.Publishes(1, "meter", "last")
	allHear("meter last")
}
