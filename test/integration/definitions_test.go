package integration

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// The hub and the site have the files of docs/operate/leafnodes.md, and nobody creates a stream.
func TestASiteOnRAMDisksReturnsFromAPowerCutByItself(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	page, err := os.ReadFile("../../docs/operate/leafnodes.md")
	if err != nil {
		t.Fatal(err)
	}
	at := freeAddress(t)
	local := strings.NewReplacer("0.0.0.0:7522", at.Address(servers.ClientPort), "hub.example.com:7522", at.Address(servers.ClientPort))
	files := regexp.MustCompile("(?s)```(?:hcl|toml)\n(.*?)```").FindAllStringSubmatch(local.Replace(string(page)), 4)
	hub, site := newCluster(t, 1), newRAMDiskCluster(t, 3)
	hub.include, site.include, site.stan, hub.stan = files[0][1], files[1][1], files[2][1], files[3][1]
	start := func(c *cluster) {
		for _, n := range c.nodes {
			n.configure(t, c)
			n.start(t)
		}
	}
	awaitMessages := func(c *client, name string, want ...string) {
		t.Helper()
		eventually(t, readyLimit, name+" lacks messages", func() error {
			stream, err := c.js.Stream(c.ctx, name)
			if err != nil {
				return err
			}
			for i, text := range want {
				m, err := stream.GetMsg(c.ctx, uint64(i+1))
				if err != nil {
					return err
				}
				check(t, "a message of "+name, string(m.Data), text)
			}
			return nil
		})
	}
	start(hub)
	hub.waitReady(t)
	office := withConnection(t, hub.nodes[0].connect(t, nats.UserInfo("office", "office-password")))
	office.mustPublish("commands.all", "go")

	var readings []string
	for boot := range 2 {
		start(site)
		eventually(t, readyLimit, "the site does not respond", site.nodes[0].answers)
		sensor := newClient(t, site.nodes[0])
		if _, err := sensor.js.Stream(sensor.ctx, "READINGS"); err != nil {
			t.Fatalf("the first client: %v", err)
		}
		site.waitReady(t)
		for i, text := range numbered(fmt.Sprint("boot ", boot, " "), 5) {
			check(t, "sequence at the site", sensor.mustPublish("readings.north", text).Sequence, uint64(i+1))
			readings = append(readings, text)
		}
		awaitMessages(office, "ALL", readings...)
		awaitMessages(sensor, "COMMANDS", "go")
		for _, n := range site.nodes {
			n.kill(t)
		}
		for _, n := range site.nodes {
			n.wipe(t)
		}
	}
}
