package integration

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// mobileLine relays a site's uplinks. It never closes the hub's end of a connection, so the hub notices no change of the line.
type mobileLine struct {
	net.Listener
	mu       sync.Mutex
	target   string
	siteEnds []net.Conn
}

func openMobileLine(t *testing.T, target string) *mobileLine {
	listener, err := net.Listen("tcp", servers.Address(t))
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	l := &mobileLine{Listener: listener, target: target}
	go func() {
		for {
			site, err := l.Accept()
			if err != nil {
				return
			}
			go l.relay(site)
		}
	}()
	return l
}

func (l *mobileLine) relay(site net.Conn) {
	defer site.Close()
	l.mu.Lock()
	hub, err := net.Dial("tcp", l.target)
	l.siteEnds = append(l.siteEnds, site)
	l.mu.Unlock()
	if err != nil {
		return
	}
	defer hub.Close()
	go io.Copy(hub, site)
	io.Copy(site, hub)
	io.Copy(io.Discard, hub)
}

func (l *mobileLine) changeTo(target string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, site := range l.siteEnds {
		site.Close()
	}
	l.siteEnds = nil
	l.target = target
}

// dials counts the connections since the last change.
func (l *mobileLine) dials() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.siteEnds)
}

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
			line := openMobileLine(t, ports[0])
			site := newCluster(t, test.members)
			site.configureAll(t, servers.SiteInclude(line.Addr().String(), ""), "")
			newClient(t, site.startFormed(t)).create(jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
			for _, n := range site.nodes {
				_, err := n.connect(t).QueueSubscribe("service."+n.name, "q", func(m *nats.Msg) { m.Respond(nil) })
				must(t, err)
			}
			// Another site has the same names, and stays at the third member.
			otherLine := openMobileLine(t, ports[2])
			include := strings.Replace(servers.SiteInclude(otherLine.Addr().String(), ""), "domain: site", "domain: other", 1)
			other := newCluster(t, 1)
			other.name = site.name
			other.configureAll(t, include, "")
			newClient(t, other.startFormed(t)).create(jetstream.StreamConfig{Name: "OTHER"})
			for round := range 3 {
				if round > 0 {
					line.changeTo(ports[round%2])
				}
				wait.Until(t, readyLimit, "the site dials", func() bool { return line.dials() >= test.members })
				for _, n := range hub.nodes {
					awaitUnbrokenPublishes(t, n, "s")
				}
				for _, n := range site.nodes {
					awaitUnbrokenPublishes(t, hub.nodes[2], "service."+n.name)
				}
				check(t, "the dials of the site", line.dials(), test.members)
				check(t, "the dials of the other site", otherLine.dials(), 1)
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
