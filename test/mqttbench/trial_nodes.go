package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
)

const defaultLimitMiB = 512

// setup is where a trial runs.
type setup struct {
	members int
	isInRAM bool
}

var setups = map[string]setup{"disk1": {1, false}, "disk3": {3, false}, "ram1": {1, true}, "ram3": {3, true}}

// start runs the nodes of a trial, and puts the leader first.
func (t *trial) start(turn *turn) error {
	t.turn = turn
	t.cluster = &servers.Cluster{Name: "bench", Folder: t.folder, Settings: t.settings}
	if err := t.cluster.AddMembers(t.members); err != nil {
		return err
	}
	members := t.cluster.Members
	if t.members == 1 {
		t.cluster.Members = nil // a sole node has no routes
	}
	for _, m := range members {
		if err := t.addNode(m); err != nil {
			return err
		}
	}
	if err := t.startLimited(t.binary); err != nil {
		return err
	}
	status, err := t.nodes[0].Status()
	if err != nil {
		return err
	}
	leader := max(slices.IndexFunc(t.nodes, func(n *servers.Node) bool { return n.Name == status.Leader }), 0)
	t.nodes[0], t.nodes[leader] = t.nodes[leader], t.nodes[0]
	t.addresses[0], t.addresses[leader] = t.addresses[leader], t.addresses[0]
	t.js, err = t.jetStream(t.nodes[0])
	return err
}

func (t *trial) addNode(m *servers.Member) error {
	address, err := servers.FreeAddress()
	if err != nil {
		return err
	}
	n := &servers.Node{Member: m}
	t.nodes, t.addresses = append(t.nodes, n), append(t.addresses, address)
	m.MonitorTimeout = timeout
	m.Include = fmt.Sprintf("mqtt { listen: %q }\n", address)
	if t.configure != nil {
		t.configure(t, m)
	}
	n.Arguments, err = t.cluster.Configure(m)
	return err
}

// withACL replaces the MQTT port by a listener of Mosquitto's, on which each device has other rights.
func (t *trial) withACL(m *servers.Member) {
	const acl = "topic readwrite quiet/#\ntopic write site/#\ntopic read site/all/#\npattern read site/one/%c\n"
	host, port, _ := net.SplitHostPort(t.addresses[len(t.addresses)-1])
	conf := fmt.Sprintf("listener %s %s\nallow_anonymous true\nacl_file %s\n", port, host, m.Path("acl"))
	t.check(os.WriteFile(m.Path("acl"), []byte(acl), 0o600))
	t.check(os.WriteFile(m.Path("mosquitto.conf"), []byte(conf), 0o600))
	m.Include = ""
	m.Settings = `mqtt = { include = "mosquitto.conf", open_nats = true, max_queued_messages = 100000 }`
}

func (t *trial) withLeafPort(m *servers.Member) {
	address, err := servers.FreeAddress()
	t.check(err)
	t.leafAddress = address
	m.Include += servers.HubInclude(address, "")
}

// startLimited sets a limit that the kernel does not enforce, so the peak shows by how much a node exceeds it.
func (t *trial) startLimited(binary string) (err error) {
	words := servers.UnderMemoryLimit(cmp.Or(t.limitMiB, defaultLimitMiB)<<20, binary)
	t.processes = nil
	for _, n := range t.nodes {
		n.Process, err = t.place.Start(n.Folder, n.Log(), slices.Concat(words, n.Arguments)...)
		if err != nil {
			return err
		}
		t.processes = append(t.processes, n.Process)
	}
	for i, n := range t.nodes {
		if err := t.awaitNode(n, t.address(i)); err != nil {
			return err
		}
	}
	if t.members == 1 {
		return nil
	}
	return t.cluster.WaitWhole(t.ctx, fleetTimeout)
}

// killAndStart kills all nodes, as a power cut does. The clients dial while they start.
func (t *trial) killAndStart() error {
	for _, p := range t.processes {
		p.Kill()
	}
	var waiting sync.WaitGroup
	waiting.Go(func() { t.awaitSession(t.address(0), "connected") })
	waiting.Go(func() { t.awaitNATS(0) })
	if t.resume != nil {
		waiting.Go(func() { t.resume(t) })
	}
	err := t.startLimited(cmp.Or(t.restartBinary, t.binary))
	if t.check(err) {
		t.restart = t.leaderTime()
	}
	waiting.Wait()
	return t.ctx.Err()
}

// leaderTime is the processor time of the first leader.
func (t *trial) leaderTime() time.Duration { return processorTimeOf(t.nodes[0].Process) }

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

// peakResidentMiB is that of the largest node. It includes the pages of mapped files, which the kernel would reclaim at a real
// limit, and the present size of a store in RAM.
func (t *trial) peakResidentMiB() (peak int) {
	for _, n := range t.nodes {
		status, errRead := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Process.PID()))
		_, figure, _ := strings.Cut(string(status), "VmHWM:")
		var kib, storeBytes int64
		_, err := fmt.Sscan(figure, &kib)
		t.check(cmp.Or(errRead, err))
		if t.isInRAM {
			t.await(func() (err error) { // the node may delete a file meanwhile
				_, storeBytes, err = n.StoreBytes()
				return err
			})
		}
		peak = max(peak, int(kib>>10+storeBytes>>20))
	}
	return peak
}
