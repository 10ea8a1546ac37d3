package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
	"holdfast/test/slowline"
)

const timeout = time.Minute

// turn is one load on one kind of server.
type turn struct {
	*benchmark.Scope
	options
	load    load
	cluster *benchmark.Cluster // its first node is the leader
	line    *slowline.Line     // of the bridge, if the load has one
	farSide net.Listener
	dialer  net.Dialer  // of the clients
	tls     *tls.Config // of the clients, if the load has TLS
}

// allowFiles lets this process, and the servers that it starts, have so many connections.
func allowFiles(connections int) error {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return err
	}
	limit.Max = max(limit.Max, uint64(connections+1024))
	limit.Cur = limit.Max
	if unix.Setrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return errors.New("raise `ulimit -Hn`")
	}
	return nil
}

// start returns when each node of the broker admits clients.
func (t *turn) start(broker *servers.Target) {
	t.Limit(4*timeout + wearFactor*t.Length + time.Duration(t.load.bridge.messages/t.scale)*time.Millisecond)
	if t.load.bridge.messages > 0 {
		t.openLine()
	}
	c := &benchmark.Cluster{Target: broker, Program: t.Binary, Size: max(t.load.nodes, 1), SyncTime: t.load.syncTime, MQTT: true}
	c.Name, c.Settings = "bench", t.load.settings
	if broker == benchmark.Mosquitto {
		c.Program, c.Settings = mosquittoProgram(), t.mosquittoSettings()
	} else if t.line != nil {
		c.Tables = fmt.Sprintf(holdfastBridge, t.line.Address())
	}
	if t.load.hasTLS {
		c.Edit = t.withTLS
	}
	if t.load.hasMosquittoFile {
		c.Edit = t.withMosquittoFile
	}
	t.cluster = c
	c.Create(t.Scope, t.Dir)
	if t.load.isLimited && t.scale == 1 { // a smaller fleet does not reach the limit
		c.StartAs(servers.UnderMemoryLimit(defaultLimitMiB<<20, c.Program)...)
	} else {
		c.Start()
	}
	if broker == benchmark.Holdfast {
		c.Await(t.Ctx, timeout, pollInterval, c.Whole)
		c.LeaderFirst()
	}
	for i := range c.Nodes {
		c.Await(t.Ctx, timeout, pollInterval, func() error { return t.probe(t.address(i)) })
	}
}

// mosquittoProgram finds Mosquitto, which is not on the path of an ordinary user.
func mosquittoProgram() string {
	program, err := exec.LookPath("mosquitto")
	if err != nil {
		program, err = exec.LookPath("/usr/sbin/mosquitto")
	}
	if err != nil {
		must.Fail("mosquitto is not installed; run `make tools` as root")
	}
	return program
}

func (t *turn) mosquittoSettings() string {
	settings := "log_type error\nmax_inflight_messages 1024\n" // Holdfast's default; with its own, Mosquitto would wait for more acks
	if t.load.savesEachChange {
		settings += benchmark.SavesEachChange
	}
	if t.line != nil {
		settings += fmt.Sprintf(mosquittoBridge, t.line.Address())
	}
	return settings
}

// leader is the node that led at the start.
func (t *turn) leader() *servers.Node { return t.cluster.Nodes[0] }

// node spreads the clients over the nodes.
func (t *turn) node(client int) *servers.Node { return t.cluster.Nodes[client%len(t.cluster.Nodes)] }

// address is that of a client's node, for MQTT.
func (t *turn) address(client int) string { return t.cluster.MQTTAddress(t.node(client).Member) }

// stopwatch starts a measurement of a rate, which the result ends.
func (t *turn) stopwatch() func(count int) measurement {
	read := benchmark.Meter(t.cluster.Nodes...)
	return func(count int) measurement {
		used := read()
		return measurement{figure: used.Rate(count), processor: used.ProcessorEach(count)}
	}
}

func (t *turn) residentBytes() float64 { return float64(benchmark.UsedBy(t.leader()).Resident) }

// profile begins a processor profile of Holdfast's leader, if -profiles asks for one. The result waits for its end.
func (t *turn) profile() (wait func()) {
	if t.cluster.Target != benchmark.Holdfast {
		return func() {}
	}
	return t.Profile(t.Scope, t.leader(), "mqtt-"+t.load.name)
}
