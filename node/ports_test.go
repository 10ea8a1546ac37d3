package node_test

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"syscall"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

// inheritSockets duplicates the listening sockets of some addresses, as a child process has them until its exec.
func inheritSockets(t *testing.T, addresses []string) {
	t.Helper()
	entries, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	missing := slices.Clone(addresses)
	for _, entry := range entries {
		fd, _ := strconv.Atoi(entry.Name())
		name, _ := syscall.Getsockname(fd)
		listens, _ := syscall.GetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_ACCEPTCONN)
		own, isIP := name.(*syscall.SockaddrInet4)
		if !isIP || listens == 0 {
			continue
		}
		i := slices.Index(missing, netip.AddrPortFrom(netip.AddrFrom4(own.Addr), uint16(own.Port)).String())
		if i < 0 {
			continue
		}
		duplicate, err := syscall.Dup(fd)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { syscall.Close(duplicate) })
		missing = slices.Delete(missing, i, i+1)
	}
	if len(missing) > 0 {
		t.Fatalf("nothing listens on %v", missing)
	}
}

// It is not parallel, because it goes through the descriptors of the whole process.
func TestAStoppedNodeHasNoPortsAlthoughItsProcessForks(t *testing.T) {
	mqtt, leaf, console := servers.Address(t), servers.Address(t), servers.Address(t)
	c := inprocess.NewCluster(t, servers.Cluster{}, 2)
	n := c[0]
	n.Member.Include = fmt.Sprintf("mqtt { listen: %q }\nleafnodes { listen: %q }", mqtt, leaf)
	n.Member.Tables = fmt.Sprintf("[http]\nlisten = %q", console)
	n.Configure()
	addresses := []string{mqtt, leaf, console}
	for _, port := range []int{servers.ClientPort, servers.RoutePort, servers.MeshPort, servers.MonitorPort} {
		addresses = append(addresses, n.Member.Address(port))
	}
	for _, stop := range []func(){n.Shutdown, func() { n.Kill() }} {
		c.Start()
		inheritSockets(t, addresses)
		stop()
		for _, address := range addresses {
			conn, err := net.Dial("tcp", address)
			if err == nil {
				conn.Close()
			}
			if !errors.Is(err, syscall.ECONNREFUSED) {
				t.Fatalf("connecting to %s ends with %v", address, err)
			}
		}
	}
}
