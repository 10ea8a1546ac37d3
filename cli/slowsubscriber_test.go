package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

func TestTheMessagesThatASlowSubscriberMissesAreCountedAndNamed(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const messages = 3000
	s := startDeviceSite(t)
	logger := s.connect("plant", mqttclient.Options{ID: "logger"}).Subscribes(0, "plant/camera")
	camera := s.connect("sensor", mqttclient.Options{ID: "camera"})
	for range messages {
		camera.Publishes(0, "plant/camera", strings.Repeat("x", 10_000))
	}
	camera.Publishes(1, "plant/unread", "all have met the queue")
	s.awaitOnly("mqtt_slow_subscriber", "account PLANT", `the MQTT client "logger" (user "plant")`)

	var missed int
	metric := regexp.MustCompile(`\nholdfast_mqtt_missed_messages_total ([1-9]\d*)\n`)
	wait.Until(t, servers.Timeout, "the metric", func() bool { return metric.MatchString(page(s.Node, "/metrics")) })
	sure(fmt.Sscan(metric.FindStringSubmatch(page(s.Node, "/metrics"))[1], &missed))
	table := s.run(0, []string{"clients"})
	if !regexp.MustCompile(fmt.Sprintf(`(?s)MISSED\n.*logger [^\n]* %d\n`, missed)).MatchString(table) {
		t.Errorf("the metric counts %d messages, and the table is\n%s", missed, table)
	}

	for range messages - missed {
		logger.Take()
	}
	camera.Publishes(0, "plant/camera", "last")
	logger.Gets("plant/camera last")
	s.awaitNoFinding()
}
