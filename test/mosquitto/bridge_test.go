package mosquitto

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/slowline"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// The block of the manual runs over a line of 64 kbit/s, which is down at first, and then fails and hangs.
func TestABridgeLosesNothingOnItsWayToARealBroker(t *testing.T) {
	tier.Long(t)
	startHoldfast := func(t *testing.T) string {
		return inprocess.Start(t, servers.Cluster{Tables: "[mqtt]\nlisten = '127.0.0.1:0'\n"}).MQTTAddr().String()
	}
	for name, start := range map[string]func(*testing.T) string{"Mosquitto": startMosquitto, "Holdfast": startHoldfast} {
		for _, protocol := range []string{"5", "3.1.1"} {
			t.Run(name+" "+protocol, func(t *testing.T) {
				t.Parallel()
				crossBadLine(t, start(t), protocol)
			})
		}
	}
}

// getsInOrder takes the messages with the numbers from first to below end. Earlier ones may come again.
func getsInOrder(t *testing.T, c *mqttclient.Client, first, end int) {
	t.Helper()
	for next := first; next < end; {
		switch got, want := string(c.Take().Payload), reading(next); {
		case got == want:
			next++
		case got > want:
			t.Fatalf("got %s before %s", got, want)
		}
	}
}

func reading(number int) string { return fmt.Sprintf("%060d", number) }

func crossBadLine(t *testing.T, far, protocol string) {
	const count = 150
	line, err := slowline.Open("127.0.0.1", far, 64, 20*time.Millisecond)
	must(t, err)
	t.Cleanup(line.Close)
	line.Cut()
	page, err := os.ReadFile("../../docs/operate/bridges.md")
	must(t, err)
	block := string(regexp.MustCompile("(?s)```conf\n(.*?)```").FindSubmatch(page)[1])
	block = regexp.MustCompile(`address .*`).ReplaceAllLiteralString(block, "address "+line.Address())
	host, port, _ := strings.Cut(servers.Address(t), ":")
	site := inprocess.New(t, servers.Cluster{Tables: "[mqtt]\nlisten = '127.0.0.1:0'\ninclude = 'mosquitto.conf'\nopen_nats = true\n"})
	listener := fmt.Sprintf("listener %s %s\nallow_anonymous true\n", port, host)
	site.Write("mosquitto.conf", listener+block)
	site.Start()
	site.AwaitServing()
	cloud := mqttclient.Connect(t, far, mqttclient.Options{ID: "cloud"}).Subscribes(1, "north/sensors/#")
	sensor := mqttclient.Connect(t, site.MQTTAddr().String(), mqttclient.Options{ID: "sensor"})
	for i := range count {
		sensor.Publishes(1, "sensors/a", reading(i))
	}
	line.Mend()
	getsInOrder(t, cloud, 0, count/3)
	line.Cut()
	site.Kill()
	cloud.Publishes(1, "north/commands/valve", "open")

	// A table takes the block's backlog over. It has a short timeout, and a topic in both directions.
	site.Write("mosquitto.conf", listener)
	site.Description.Tables += fmt.Sprintf("[[mqtt.bridge]]\nname = 'cloud'\naddresses = [%q]\nno_tls = true\nprotocol = %q\n"+
		"try_private = true\nack_timeout = '2s'\nremote_prefix = 'north/'\nout = ['sensors/#']\nin = ['commands/#', 'sensors/#']\n",
		line.Address(), protocol)
	site.Configure()
	site.Start()
	site.AwaitServing()
	valve := mqttclient.Connect(t, site.MQTTAddr().String(), mqttclient.Options{ID: "valve"}).Subscribes(1, "#")
	line.Mend()
	valve.Gets("commands/valve open")
	getsInOrder(t, cloud, count/3, count)
	wait.Until(t, servers.Timeout, "an empty backlog", func() bool {
		bridges := site.Status().Bridges
		return len(bridges) == 1 && bridges[0].Backlog == 0
	})
	line.Hang()
	valve.Publishes(1, "sensors/a", reading(count))
	getsInOrder(t, cloud, count, count+1)
	cloud.Publishes(1, "north/commands/valve", "close")
	readings := 0
	for p := valve.Take(); string(p.Payload) != "close"; p = valve.Take() {
		readings += strings.Count(p.Topic, "sensors")
	}
	if readings != 1 {
		t.Errorf("the site has got %d readings, and only one is its own", readings)
	}
}

func TestABlockReturnsToAFirstBrokerThatRetainsNothing(t *testing.T) {
	tier.Long(t)
	for _, version := range []string{"mqttv311", "mqttv50"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			site, first, second := servers.Address(t), servers.Address(t), startMosquitto(t)
			runMosquitto(t, "retain_available false\n"+listenerAt(first)+"allow_anonymous true\n", first)
			line := slowline.Start(t, first)
			line.Cut()
			atFirst, atSecond := watchEnd(t, first, "link"), watchEnd(t, second, "link")
			runHoldfast(t, listenerAt(site)+fmt.Sprintf("allow_anonymous true\nconnection cloud\naddress %s %s\n"+
				"bridge_protocol_version %s\nnotification_topic link\ntopic a/# out 1\n", line.Address(), second, version), site)
			atSecond.await("1")
			line.Mend()
			atSecond.await("0")
			atFirst.await("1")
			atFirst.await(watchEnd(t, site, "link").mark("a/"))
		})
	}
}
