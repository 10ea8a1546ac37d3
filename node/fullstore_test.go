package node_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/wait"
)

// Sources copy as soon as a leader serves. Each new leader would otherwise use up more of the reserve, which purges need.
func TestANewLeaderAdmitsNothingToAFullStore(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " members"), func(t *testing.T) {
			t.Parallel()
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			c := inprocess.StartCluster(t, servers.Cluster{Settings: "store_limit_mb = 64\n"}, size)
			js := dial(t, c.Leader())
			for _, name := range []string{"ORIGIN", "COPY"} {
				_, err := js.AddStream(&nats.StreamConfig{Name: name})
				must(err)
			}
			const messages = 52
			payload := make([]byte, 256<<10)
			for range messages {
				rand.Read(payload)
				_, err := js.Publish("ORIGIN", payload)
				must(err)
			}
			c[0].Description.Settings = "store_limit_mb = 20\n"
			c.Configure()
			for _, n := range c {
				must(n.Reload())
			}
			awaitFull := func() {
				t.Helper()
				for _, n := range c {
					wait.Until(t, servers.Timeout, "a full store", func() bool { return n.Status().Shortage != "" })
				}
			}
			awaitFull()
			_, err := js.UpdateStream(&nats.StreamConfig{Name: "COPY", Sources: []*nats.StreamSource{{Name: "ORIGIN"}}})
			must(err)

			c.Leader().Shutdown()
			c.Start()
			js = dial(t, c.Leader())
			if _, err := js.Publish("ORIGIN", payload); err == nil {
				t.Error("the full store takes a publish")
			}
			awaitFull()
			wait.Until(t, servers.Timeout, "a refusal for lack of space", func() bool {
				_, err := js.Publish("ORIGIN", payload)
				return err != nil && strings.Contains(err.Error(), "insufficient resources")
			})
			awaitEvents(t, c.Leader(), "were refused for lack of free space", `messages of stream "ORIGIN"`)
			info, err := js.StreamInfo("COPY")
			must(err)
			if info.State.Msgs > 0 {
				t.Errorf("the source has copied %d messages into the full store", info.State.Msgs)
			}

			must(js.PurgeStream("ORIGIN", &nats.StreamPurgeRequest{Keep: 2}))
			wait.Until(t, servers.Timeout, "the source to go on", func() bool {
				info, err := js.StreamInfo("COPY")
				return err == nil && info.State.Msgs >= 2
			})
		})
	}
}
