package integration

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

func TestTheConsoleSaysThatTopicsAndSessionsNeedAFinalizedUpgrade(t *testing.T) {
	tier.Long(t) // it builds the previous release
	t.Parallel()
	console := servers.Address(t)
	c := newCluster(t, 1).configureAll(t, "", fmt.Sprintf("\n[http]\nlisten = %q\n", console))
	address := c.listenForMQTT(t, "")[c.nodes[0]]
	n := c.startAtLevel7(t)
	lamp := persistent(t, address, "lamp").Subscribes(1, "orders/lamp")
	must(t, lamp.Publish(mqttclient.Retained(1, "doors/1", "open")))
	lamp.Leaves()
	get := func(path string) string {
		response, err := http.Get("http://" + console + "/v1/" + path)
		must(t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		must(t, err)
		return string(body)
	}
	lists := map[string]string{"topics": `"doors"`, "retained?topic=doors/1": `"size":4`, "clients": `"orders/lamp"`}
	const note = "until the upgrade is finalized"
	for path := range lists {
		wantText(t, get(path), note)
	}

	n.run(t, 0, "upgrade", "--finalize", "--yes")
	for path, content := range lists {
		eventually(t, readyLimit, path+" lacks its content, or still has the note", func() error {
			if body := get(path); strings.Contains(body, note) || !strings.Contains(body, content) {
				return fmt.Errorf("the response is %s", body)
			}
			return nil
		})
	}
}
