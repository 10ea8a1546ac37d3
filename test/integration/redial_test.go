package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/slowline"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

func TestASiteWithoutAnInvitationGetsAllPublishesAfterARedial(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	for name, test := range map[string]struct {
		members  int
		accounts string
	}{
		"three members":       {members: 3},
		"a hub with accounts": {members: 1, accounts: "accounts { A { jetstream: enabled, users: [{user: a, password: a}] } }\nno_auth_user: a\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hub := newCluster(t, 3)
			var ports []string
			for i, n := range hub.nodes {
				ports = append(ports, servers.Address(t))
				hub.include = servers.HubInclude(ports[i], "ping_interval: 1h") + test.accounts
				n.configure(t, hub)
			}
			hub.startFormed(t)
			line := slowline.Start(t, ports[0])
			site := newCluster(t, test.members)
			site.configureAll(t, servers.SiteInclude(line.Address(), ""), "")
			newClient(t, site.startFormed(t)).create(jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
			for _, n := range site.nodes {
				_, err := n.connect(t).QueueSubscribe("service."+n.name, "q", func(m *nats.Msg) { m.Respond(nil) })
				must(t, err)
			}
			// Another site has the same names, and stays at the third member.
			otherLine := slowline.Start(t, ports[2])
			include := strings.Replace(servers.SiteInclude(otherLine.Address(), ""), "domain: site", "domain: other", 1)
			other := newCluster(t, 1)
			other.name = site.name
			other.configureAll(t, include, "")
			newClient(t, other.startFormed(t)).create(jetstream.StreamConfig{Name: "OTHER"})
			for round := range 3 {
				if round > 0 {
					line.Redirect(ports[round%2])
					line.Abandon() // like a mobile line that changes, which the hub does not notice
				}
				dials := (round + 1) * test.members
				wait.Until(t, readyLimit, "the site dials", func() bool { return line.Dials() >= dials })
				for _, n := range hub.nodes {
					awaitUnbrokenPublishes(t, n, "s")
				}
				for _, n := range site.nodes {
					awaitUnbrokenPublishes(t, hub.nodes[2], "service."+n.name)
				}
				check(t, "the dials of the site", line.Dials(), dials)
				check(t, "the dials of the other site", otherLine.Dials(), 1)
			}
		})
	}
}

// awaitUnbrokenPublishes waits for a run of acknowledgements that is too long to be luck beside a dead uplink.
func awaitUnbrokenPublishes(t *testing.T, n *node, subject string) {
	t.Helper()
	nc := n.connect(t)
	eventually(t, readyLimit, "publishes to "+subject+" at "+n.name+" vanish", func() error {
		for i := range 40 {
			if _, err := nc.Request(subject, nil, time.Second); err != nil {
				return fmt.Errorf("after %d: %w", i, err)
			}
		}
		return nil
	})
}
