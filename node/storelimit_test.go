package node_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/wait"
)

func TestAReloadChangesTheLimitOfTheStore(t *testing.T) {
	t.Parallel()
	for name, texts := range map[string]func(mb int) (own, included string){
		"store_limit_mb": func(mb int) (string, string) { return fmt.Sprint("store_limit_mb = ", mb), "" },
		"max_file_store": func(mb int) (string, string) { return "", fmt.Sprintf("jetstream { max_file_store: %dMB }", mb) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dir := t.TempDir()
			file := filepath.Join(dir, "holdfast.toml")
			write := func(mb int) {
				own, included := texts(mb)
				own += "\nstore = 'data'\nmonitor.listen = '127.0.0.1:0'\nnats.listen = '127.0.0.1:0'\nnats.include = 'nats.conf'\n"
				must(os.WriteFile(file, []byte(own), 0o600))
				must(os.WriteFile(filepath.Join(dir, "nats.conf"), []byte(included), 0o600))
			}
			write(16)
			n := inprocess.StartFile(t, file)
			n.AwaitServing()
			nc, err := nats.Connect(n.ClientAddr().String())
			must(err)
			defer nc.Close()
			js, _ := nc.JetStream(nats.MaxWait(time.Minute))
			_, err = js.AddStream(&nats.StreamConfig{Name: "S"})
			must(err)

			payload := make([]byte, 256<<10)
			rand.Read(payload)
			publish := func() error { _, err := js.Publish("S", payload); return err }
			// fill returns how many MB it has stored until the status reports a shortage. A single refusal may
			// only mean that the node has not measured its store again yet. For that reason, a later publish may pass too.
			fill := func() int {
				count := 0
				var refusal error
				wait.Until(t, time.Minute, "a full store", func() bool {
					for publish() == nil && count < 400 {
						count++
					}
					if n.Status().Shortage == "" {
						return false
					}
					refusal = publish()
					return refusal != nil
				})
				if !strings.Contains(refusal.Error(), "insufficient") {
					t.Fatalf("a publish to the full store: %v", refusal)
				}
				return count / 4
			}
			reload := func(mb int) {
				t.Helper()
				write(mb)
				must(n.Reload())
				var jsz struct {
					Config struct {
						Limit int `json:"max_storage"`
					}
				}
				_, page, err := servers.Fetch(n.MonitorURL()+"/jsz", time.Minute)
				must(err)
				must(json.Unmarshal([]byte(page), &jsz))
				if jsz.Config.Limit != mb<<20 {
					t.Errorf("the node reports a limit of %d MB, want %d", jsz.Config.Limit>>20, mb)
				}
			}
			ring := &nats.StreamConfig{Name: "RING", MaxBytes: 20 << 20}
			if _, err := js.AddStream(ring); err == nil {
				t.Error("a ring of 20 MB fits into 16")
			}
			fill()

			reload(64)
			wait.For(t, time.Minute, "a publish below the higher limit", publish)
			wait.Until(t, time.Minute, "the end of the alarm", func() bool { return n.Status().Shortage == "" })
			_, err = js.AddStream(ring)
			must(err)
			must(js.DeleteStream(ring.Name))
			if stored := fill(); stored < 24 || stored > 56 {
				t.Errorf("%d more MB fit into 64", stored)
			}
			if status := n.Status(); status.Reloads != 1 || len(status.RestartKeys) > 0 {
				t.Errorf("after %d reloads, a restart is due for %v", status.Reloads, status.RestartKeys)
			}
			must(js.PurgeStream("S", &nats.StreamPurgeRequest{Keep: 4}))

			reload(24)
			wait.For(t, time.Minute, "the files to shrink", func() error {
				if size := n.Status().StoreBytes; size > 25<<20 || n.Status().Shortage != "" {
					return fmt.Errorf("they take %d MB", size>>20)
				}
				return publish()
			})
			if stored := fill(); stored < 4 || stored > 24 {
				t.Errorf("%d more MB fit into 24", stored)
			}
		})
	}
}
