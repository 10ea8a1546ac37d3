package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
)

const defaultLimitMiB = 512

// start runs the node of a trial.
func (t *trial) start(turn *turn) error {
	t.turn = turn
	c := &servers.Cluster{Name: "bench", Folder: t.folder, Settings: t.settings}
	m, errMember := c.NewMember("hub")
	address, errAddress := servers.FreeAddress()
	if err := cmp.Or(errMember, errAddress); err != nil {
		return err
	}
	t.nodes, t.addresses = []*servers.Node{{Member: m}}, []string{address}
	m.Include = fmt.Sprintf("mqtt { listen: %q }\n", address)
	if t.configure != nil {
		t.configure(t, m)
	}
	var err error
	t.nodes[0].Arguments, err = c.Configure(m)
	if err != nil {
		return err
	}
	if err := t.startLimited(t.binary); err != nil {
		return err
	}
	t.js, err = t.jetStream(t.nodes[0])
	return err
}

// withACL replaces the MQTT port by a listener of Mosquitto's, on which each device has other rights.
func (t *trial) withACL(m *servers.Member) {
	const acl = "topic readwrite quiet/#\ntopic write site/#\ntopic read site/all/#\npattern read site/one/%c\n"
	host, port, _ := net.SplitHostPort(t.address(0))
	conf := fmt.Sprintf("listener %s %s\nallow_anonymous true\nacl_file %s\n", port, host, m.Path("acl"))
	t.check(os.WriteFile(m.Path("acl"), []byte(acl), 0o600))
	t.check(os.WriteFile(m.Path("mosquitto.conf"), []byte(conf), 0o600))
	m.Include = ""
	m.Settings = `mqtt = { include = "mosquitto.conf", open_nats = true, max_queued_messages = 100000 }`
}

func (t *trial) withLeafPort(m *servers.Member) { m.Include += servers.HubInclude(t.leafAddress(), "") }

// leafAddress uses the port for routes, which a sole node leaves free.
func (t *trial) leafAddress() string { return t.nodes[0].Address(servers.RoutePort) }

// startLimited sets a limit that the kernel does not enforce, so the peak shows by how much a node exceeds it.
func (t *trial) startLimited(binary string) (err error) {
	n := t.nodes[0]
	limitBytes := cmp.Or(t.limitMiB, defaultLimitMiB) << 20
	words := servers.UnderMemoryLimit(limitBytes, binary)
	n.Process, err = t.place.Start(n.Folder, n.Log(), append(words, n.Arguments...)...)
	if err != nil {
		return err
	}
	t.processes = []*servers.Process{n.Process}
	return t.awaitNode(n, t.address(0))
}

func (t *trial) killAndStart() error {
	t.nodes[0].Process.Kill()
	return t.startLimited(cmp.Or(t.restartBinary, t.binary))
}

// restartSite kills a site of the trial's node if it runs, and starts it with a nats.include. It returns the MQTT address.
func (t *trial) restartSite(site *servers.Node, include string) string {
	site.Process.Kill()
	address, err := servers.FreeAddress()
	t.check(err)
	site.Include = fmt.Sprintf("mqtt { listen: %q }\n%s", address, include)
	site.Arguments, err = (&servers.Cluster{Name: "site"}).Configure(site.Member)
	if t.check(err) && t.check(site.Start()) {
		t.check(t.awaitNode(site, address))
	}
	return address
}

func (t *trial) awaitNode(n *servers.Node, address string) error {
	return servers.Await(t.ctx, fleetTimeout, pollInterval, func() error {
		t.check(n.Ended())
		if status, err := n.Status(); err != nil || !status.Serving {
			return cmp.Or(err, fmt.Errorf("%s does not serve: %s", n.Name, status.Waiting))
		}
		_, err := t.connect(address, "probe", false)
		return err
	})
}

func (t *trial) jetStream(n *servers.Node) (nats.JetStreamContext, error) {
	conn, err := nats.Connect(n.URL(), nats.Timeout(timeout), nats.NoReconnect())
	if err != nil {
		return nil, err
	}
	context.AfterFunc(t.ctx, conn.Close)
	return conn.JetStream(nats.MaxWait(fleetTimeout))
}

// peakResidentMiB includes the pages of mapped files, which the kernel would reclaim at a real limit.
func (t *trial) peakResidentMiB() int {
	status, errRead := os.ReadFile(fmt.Sprintf("/proc/%d/status", t.processes[0].PID()))
	_, figure, _ := strings.Cut(string(status), "VmHWM:")
	var kib int
	_, err := fmt.Sscan(figure, &kib)
	t.check(cmp.Or(errRead, err))
	return kib >> 10
}
