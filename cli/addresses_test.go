package cli

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"holdfast/node/config"
	"holdfast/test/servers/inprocess"
)

func TestTheAddressesThatAStartPrintsCanBeOpened(t *testing.T) {
	t.Parallel()
	n := inprocess.FromFile(t, "")
	n.Overrides = config.Overrides{Store: t.TempDir(), Listen: "127.0.0.1:0", Monitor: "127.0.0.1:0", MQTT: "127.0.0.1:0", HTTP: "127.0.0.1:0"}
	n.Start()
	var terminal strings.Builder
	printAddresses(t.Context(), &terminal, n.Node)
	form := regexp.MustCompile(`console +(http://\S+)\n +status page +(http://\S+)\n +NATS clients +127\S+\n +MQTT devices +127\S+\n`)
	match := form.FindStringSubmatch(terminal.String())
	if match == nil {
		t.Fatalf("the start prints\n%s", &terminal)
	}
	for _, address := range match[1:] {
		response, err := http.Get(address)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			t.Errorf("%s gives %s", address, response.Status)
		}
	}
}
