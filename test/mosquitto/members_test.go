package mosquitto

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/wait"
)

func TestMembersWarnOfTheMQTTSettingsInWhichTheyDiffer(t *testing.T) {
	t.Parallel()
	const block = "mqtt { listen: '127.0.0.1:-1', max_ack_pending: %d }"
	nodes := inprocess.NewCluster(t, servers.Cluster{Tables: includeTable, Include: fmt.Sprintf(block, 5)}, 2)
	var settings string
	for i, n := range nodes {
		settings = listenerAt(servers.Address(t)) + fmt.Sprintf("allow_anonymous true\nmax_connections %d\n", 10+i)
		n.Write("mosquitto.conf", settings)
	}
	nodes[1].Write("nats.conf", fmt.Sprintf(block, 6))
	nodes.Start()
	nodes.AwaitWhole()
	reload := func(more string) {
		nodes[1].Write("mosquitto.conf", settings+more)
		must(t, nodes[1].Reload())
	}
	shows := func(text string) bool { return strings.Contains(nodes[0].Status().String(), text) }

	reload("persistent_client_expiration 1d\nmax_qos 1\nretain_available false\n")
	const warning = "n2 has other MQTT settings than this node " +
		"(max_ack_pending; max_session_absence or persistent_client_expiration; retain_available; the listeners of mqtt.include)"
	wait.Until(t, time.Minute, "the warning", func() bool { return shows(warning) })
	reload("")
	wait.Until(t, time.Minute, "the remaining difference", func() bool { return shows("(max_ack_pending)") })
}
