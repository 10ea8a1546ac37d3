package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"

	"github.com/nats-io/nats.go"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

const defaultLimitMiB = 512

// setup is where a trial runs.
type setup struct {
	members int
	isInRAM bool
}

var setups = map[string]setup{"disk1": {1, false}, "disk3": {3, false}, "ram1": {1, true}, "ram3": {3, true}}

// startNodes runs the nodes of a trial, and puts the leader first.
func (t *trial) startNodes() {
	t.cluster = t.newCluster("bench", t.members, func(m *servers.Member) {
		if t.configure != nil {
			t.configure(t, m)
		}
	})
	t.cluster.Settings = t.settings
	t.cluster.Create(t.Scope, t.Dir)
	t.startLimited(t.Binary)
	t.cluster.LeaderFirst()
	t.js = t.jetStream(t.leader())
}

func (t *trial) newCluster(name string, size int, edit func(*servers.Member)) *benchmark.Cluster {
	c := &benchmark.Cluster{Cluster: servers.Cluster{Name: name}, Target: benchmark.Holdfast, Program: t.Binary, Size: size, MQTT: true}
	c.Edit = func(m *servers.Member) {
		if size == 1 {
			c.Members = nil // a sole node has no routes
		}
		m.MonitorTimeout = timeout
		edit(m)
	}
	return c
}

// withACL replaces the MQTT port by a listener of Mosquitto's, on which each device has other rights.
func (t *trial) withACL(m *servers.Member) {
	const acl = "topic readwrite quiet/#\ntopic write site/#\ntopic read site/all/#\npattern read site/one/%c\n"
	host, port, _ := net.SplitHostPort(t.cluster.MQTTAddress(m))
	conf := fmt.Sprintf("listener %s %s\nallow_anonymous true\nacl_file %s\n", port, host, m.Path("acl"))
	must.Do(os.WriteFile(m.Path("acl"), []byte(acl), 0o600))
	must.Do(os.WriteFile(m.Path("mosquitto.conf"), []byte(conf), 0o600))
	m.Include = ""
	m.Settings = `mqtt = { include = "mosquitto.conf", open_nats = true, max_queued_messages = 100000 }`
}

func (t *trial) withLeafPort(m *servers.Member) {
	t.leafAddress = must.Get(servers.FreeAddress())
	m.Include += servers.HubInclude(t.leafAddress, "")
}

// startLimited sets a limit that the kernel does not enforce, so the peak shows by how much a node exceeds it.
func (t *trial) startLimited(binary string) {
	t.cluster.StartAs(servers.UnderMemoryLimit(cmp.Or(t.limitMiB, defaultLimitMiB)<<20, binary)...)
	t.awaitServing(t.cluster)
	if t.members > 1 {
		t.cluster.Await(t.Ctx, fleetTimeout, pollInterval, t.cluster.Whole)
	}
}

// killAndStart kills all nodes, as a power cut does. The clients dial while they start.
func (t *trial) killAndStart() {
	t.cluster.Kill()
	jobs := []func(){
		func() {
			t.startLimited(cmp.Or(t.restartBinary, t.Binary))
			t.restart = benchmark.ProcessorTime(t.leader())
		},
		func() { t.awaitSession(t.address(0), "connected") },
		func() { t.awaitNATS(0) },
	}
	if t.resume != nil {
		jobs = append(jobs, func() { t.resume(t) })
	}
	t.Parallel(len(jobs), len(jobs), func(i int) { jobs[i]() })
}

func (t *trial) awaitServing(c *benchmark.Cluster) {
	for _, n := range c.Nodes {
		c.Await(t.Ctx, fleetTimeout, pollInterval, func() error {
			if status, err := n.Status(); err != nil || !status.Serving {
				return cmp.Or(err, fmt.Errorf("%s does not serve: %s", n.Name, status.Waiting))
			}
			return t.probe(c.MQTTAddress(n.Member))
		})
	}
}

func (t *trial) jetStream(n *servers.Node) nats.JetStreamContext {
	conn := must.Get(nats.Connect(n.URL(), nats.Timeout(timeout), nats.NoReconnect()))
	context.AfterFunc(t.Ctx, conn.Close)
	return must.Get(conn.JetStream(nats.MaxWait(fleetTimeout)))
}

// peakResidentMiB is that of the largest node. It includes the pages of mapped files, which the kernel would reclaim at a real
// limit, and the present size of a store in RAM.
func (t *trial) peakResidentMiB() (peak int) {
	for _, n := range t.cluster.Nodes {
		mib := must.Get(benchmark.ProcBytes(n.Process.PID(), "status", "VmHWM")) >> 20
		if t.isInRAM {
			_, storeBytes, err := n.StoreBytes()
			must.Do(err)
			mib += storeBytes >> 20
		}
		peak = max(peak, int(mib))
	}
	return peak
}
