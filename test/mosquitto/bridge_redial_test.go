package mosquitto

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/slowline"
	"holdfast/test/tier"
)

var redialTopics = flag.String("redial-topics", "out 0,in 1,both 1", "the directions and QoS that share the retained topics of a redial")

func TestARedialRepeatsNoValueAndCostsNoMoreBytesThanWithMosquitto(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	theirs, _ := redial(t, runMosquitto)
	ours, repeated := redial(t, runHoldfast)
	if repeated > 0 { // Mosquitto's window holds most copies back behind the first ping
		t.Errorf("the site has heard %d values again", repeated)
	}
	t.Logf("a redial costs %d bytes, and %d with Mosquitto", ours, theirs)
	if ours > theirs {
		t.Error("that is more")
	}
}

// redial counts both directions of the second connection of a block with 5,000 retained topics, and the values that the site hears again.
func redial(t *testing.T, runSite func(t *testing.T, settings, address string)) (bytes int64, repeated int) {
	const common, stateTopic = "allow_anonymous true\nmax_queued_messages 100000\n", "link"
	addresses := [2]string{servers.Address(t), servers.Address(t)}
	runMosquitto(t, listenerAt(addresses[farEnd])+common, addresses[farEnd])
	line := slowline.Start(t, addresses[farEnd])
	block := fmt.Sprintf("connection cloud\naddress %s\nremote_clientid site\nrestart_timeout 1\nnotification_topic %s\n", line.Address(), stateTopic)
	kinds := strings.Split(*redialTopics, ",")
	for i, kind := range kinds {
		block += fmt.Sprintf("topic f%d/# %s\n", i, kind)
	}
	runSite(t, listenerAt(addresses[siteEnd])+common+block+"topic up/# out 1\ntopic down/# in 1\n", addresses[siteEnd])
	site, far := watchEnd(t, addresses[siteEnd], stateTopic), watchEnd(t, addresses[farEnd], stateTopic)

	flush := func() {
		site.await(far.mark("down/"))
		far.await(site.mark("up/"))
	}
	far.client.Retains("down/end", "first")
	site.await("first")

	here, there := mqttclient.Connect(t, site.address, mqttclient.Options{}), mqttclient.Connect(t, far.address, mqttclient.Options{})
	var oneWay []string
	var awaited []*mqttclient.Client
	for i := range 5000 {
		kind, from := kinds[i%len(kinds)], here
		p := mqttclient.Retained(1, fmt.Sprintf("f%d/device/%d", i%len(kinds), i), fmt.Sprintf("%040d", i))
		if strings.HasPrefix(kind, "in") {
			from = there
		}
		if strings.HasPrefix(kind, "out") {
			oneWay = append(oneWay, mqttclient.Text(p))
		}
		p.ID = uint16(i + 1)
		must(t, from.Send(p))
		awaited = append(awaited, from)
		if len(awaited) < 250 { // with more, a reader could fall behind and lose a message with QoS 0
			continue
		}
		for _, c := range awaited {
			_, err := c.Next(packet.PubAck)
			must(t, err)
		}
		awaited = nil
		flush()
	}
	flush()

	line.Cut()
	for _, e := range []*bridgeEnd{site, far} {
		for e.state != "0" {
			e.take()
		}
	}
	// No queue keeps this value. Only the last subscription brings it, so it ends the fetch.
	must(t, far.client.Publish(mqttclient.Retained(0, "down/end", "second")))
	far.await("second")
	clear(far.arrivals)
	clear(site.arrivals)
	upBefore, downBefore := line.Carried()
	line.Mend()
	site.await("second")
	for _, text := range oneWay {
		for far.arrivals[text] == 0 {
			far.take()
		}
	}
	flush()
	up, down := line.Carried()
	delete(site.arrivals, "down/end second")
	return up + down - upBefore - downBefore, len(site.arrivals)
}
