package cli

import (
	"testing"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/config"
	"holdfast/test/servers/mqttclient"
)

func TestAReloadDelaysRetainedUpdatesAndAStopStoresThem(t *testing.T) {
	k := newKeyTrial(t)
	loneNodeWith("mqtt.listen = '$address_mqtt'")(k)
	file := " -c " + k.node.File
	for _, wrong := range []string{"'149ms'", "'10s'", "'-1s'", "5"} {
		k.edit(k.node, "mqtt.retain_delay = "+wrong)
		expect(t, "check"+file, exitFailed, "mqtt.retain_delay")
	}
	k.edit(k.node, "mqtt.retain_delay = '5s'")
	expect(t, "reload"+file, 0)

	connect := func() *mqttclient.Client {
		return mqttclient.Connect(t, k.value("address_mqtt"), mqttclient.Options{Version: packet.V5, ID: "sensor", User: "A", Password: "A"})
	}
	update := func(value string) {
		sensor := connect()
		sensor.Retains("level", "stored")
		sensor.Subscribes(0, "level").Gets("level stored")
		if err := sensor.Publish(mqttclient.Retained(0, "level", value)); err != nil {
			t.Fatal(err)
		}
		sensor.Gets("level " + value)
	}
	began := time.Now()
	update("before the crash")
	time.Sleep(3 * config.DefaultRetainDelay)
	k.node.Kill()
	wasWaiting := time.Since(began) < 5*time.Second // unless the machine has stalled
	k.run(k.node)
	if got := mqttclient.Text(connect().Subscribes(0, "level").Take()); wasWaiting && got != "level stored" {
		t.Errorf("the update has not waited: %s", got)
	}

	update("before the stop")
	k.restart()
	connect().Subscribes(0, "level").Gets("level before the stop")
}
