package clients

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

// hall is a Node-RED whose inputs on hall/button and on hall/# pass their messages to out/lamp and to out/log.
type hall struct {
	*mqttclient.Client // gets what the flows publish
	t                  *testing.T
}

// startHall takes a client ID for a persistent session, or "" for the defaults of Node-RED.
func startHall(t *testing.T, address, clientID string) hall {
	node, project := tier.Program(t, "node"), npmProject(t, "testdata/nodered", "nodered")
	host, port, _ := net.SplitHostPort(address)
	clean, expiry := "true", ""
	if clientID != "" {
		clean, expiry = "false", "3600"
	}
	file := filepath.Join(project, "flows.json")
	flows := strings.NewReplacer("$HOST", host, "$PORT", port, "$CLIENT", clientID, `"$CLEAN"`, clean, "$EXPIRY", expiry).Replace(read(t, file))
	must(t, os.WriteFile(file, []byte(flows), 0o600))

	h := hall{mqttclient.Connect(t, address, mqttclient.Options{}), t}
	h.Retains("hall/state", "dark")
	h.Subscribes(1, "out/#")
	start(t, nil, node, filepath.Join(project, "node_modules/node-red/red.js"), "--no-telemetry", "--userDir", project).awaitOutput("Connected to broker")
	h.awaitSubscriptions()
	return h
}

// awaitSubscriptions waits for the retained message of the second input, which subscribes last.
func (h hall) awaitSubscriptions() { h.Gets("out/log dark") }

// pressReachesBothFlows presses the button with each QoS.
func (h hall) pressReachesBothFlows() {
	for qos := range byte(3) {
		press := fmt.Sprint("press", qos)
		h.Publishes(qos, "hall/button", press)
		got := []string{mqttclient.Text(h.Take()), mqttclient.Text(h.Take())}
		slices.Sort(got)
		if want := []string{"out/lamp " + press, "out/log " + press}; !slices.Equal(got, want) {
			h.t.Fatalf("the flows have published %q, want %q", got, want)
		}
	}
}

func TestNodeREDGetsOverlappingMessagesAtAPortOfAMosquittoConf(t *testing.T) {
	tier.Long(t)
	address := servers.Address(t)
	host, port, _ := net.SplitHostPort(address)
	n := inprocess.New(t, servers.Cluster{Tables: "[mqtt]\ninclude = \"mosquitto.conf\"\n"})
	n.Write("mosquitto.conf", fmt.Sprintf("listener %s %s\nallow_anonymous true\n", port, host))
	n.Start()
	n.AwaitServing()
	startHall(t, address, "hall").pressReachesBothFlows()
}

func TestNodeREDGetsOverlappingMessagesWithDefaultSettings(t *testing.T) {
	tier.Long(t)
	address := servers.Address(t)
	inprocess.Start(t, servers.Cluster{Tables: fmt.Sprintf("[mqtt]\nlisten = %q\n", address)})
	startHall(t, address, "").pressReachesBothFlows()
}
