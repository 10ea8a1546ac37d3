package inprocess_test

import (
	"os"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/natsserver"
)

func TestMain(m *testing.M) { os.Exit(servers.RunTests(m)) }

func TestOneDescriptionStartsEveryKindOfServer(t *testing.T) {
	description := servers.Cluster{Include: "authorization { token: t }"}
	for name, start := range map[string]func(*testing.T) string{
		"a shared node": func(*testing.T) string { return inprocess.Start(servers.Shared, description).ClientURL() },
		"a cluster after a restart": func(t *testing.T) string {
			c := inprocess.StartCluster(t, description, 3)
			first := c.Leader()
			first.Kill()
			if c.Leader() == first {
				t.Error("a node that has ended leads")
			}
			c.Start()
			if starts := first.Log.Count("msg=started"); starts != 2 {
				t.Errorf("the log has %d starts", starts)
			}
			return first.ClientURL()
		},
		"nats-server": func(t *testing.T) string {
			description := description
			description.Folder = t.TempDir()
			if err := description.AddMembers(3); err != nil {
				t.Fatal(err)
			}
			return natsserver.StartCluster(t, &description)[0].ClientURL()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nc, err := nats.Connect(start(t), nats.Token("t"), nats.Timeout(servers.Timeout))
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			if _, err := nc.Request("$JS.API.INFO", nil, servers.Timeout); err != nil || !nc.AuthRequired() {
				t.Errorf("JetStream responds with the error %v, and a login is required: %t", err, nc.AuthRequired())
			}
		})
	}
}
