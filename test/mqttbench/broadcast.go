package main

import (
	"errors"
	"syscall"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
)

const (
	// slowDevices with TLS and a persistent session nearly fill the budget of defaultLimitMiB.
	slowDevices    = 7000
	broadcasts     = 8
	broadcastBytes = 30_000
)

// broadcastToSlowFleet counts the devices that stall in a few broadcasts, and then read them all.
func broadcastToSlowFleet(t *turn) measurement {
	publisher := t.connect(t.address(0), "publisher", false)
	t.dialer.Control = narrowLine(4 << 10)
	devices := make([]*client, t.scaled(slowDevices))
	t.Parallel(len(devices), clientsAtOnce, func(i int) {
		devices[i] = t.connect(t.address(0), deviceID(i), true)
		must.Do(devices[i].subscribe(1, "all"))
	})
	must.Do(publisher.publishAll(broadcasts, func(int) packet.Packet { return packet.Packet{Topic: "all", Payload: noise(broadcastBytes)} }))
	t.Sleep(3 * t.Length)
	t.Parallel(len(devices), len(devices), func(i int) {
		for range broadcasts {
			must.Do(devices[i].receive())
		}
	})
	peakBytes := must.Get(benchmark.ProcBytes(t.leader().Process.PID(), "status", "VmHWM"))
	return measurement{figure: float64(len(devices)), peakBytes: peakBytes}
}

// narrowLine asks for the packets of Ethernet. With those of loopback, the node's kernel would take megabytes at once.
func narrowLine(receiveBufferBytes int) func(_, _ string, raw syscall.RawConn) error {
	return func(_, _ string, raw syscall.RawConn) error {
		var errSegment, errBuffer error
		err := raw.Control(func(fd uintptr) {
			errSegment = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1400)
			errBuffer = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, receiveBufferBytes)
		})
		return errors.Join(err, errSegment, errBuffer)
	}
}
