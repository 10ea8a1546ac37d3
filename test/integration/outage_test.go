package integration

import (
	"net"
	"strings"
	"syscall"
	"testing"

	"holdfast/test/tier"
)

// TestBlockedMeshPortIsNamed: nobody reaches the mesh port of n3, which itself reaches the others. Both sides
// name that address, and neither offers to go on without the other.
func TestBlockedMeshPortIsNamed(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	t.Run("refused", func(t *testing.T) { blockedMeshPort(t, false, "connect: connection refused") })
	t.Run("dropped", func(t *testing.T) { blockedMeshPort(t, true, "i/o timeout") })
}

// dropConnections makes an address ignore attempts to connect, as a firewall does. Linux drops them while a
// listener's backlog is full.
func dropConnections(t *testing.T, address string) {
	l, err := net.Listen("tcp", address)
	do(t, err)
	t.Cleanup(func() { l.Close() })
	socket, err := l.(*net.TCPListener).SyscallConn()
	do(t, err)
	do(t, socket.Control(func(fd uintptr) { err = syscall.Listen(int(fd), 0) }))
	do(t, err)
	filler, err := net.Dial("tcp", address)
	do(t, err)
	t.Cleanup(func() { filler.Close() })
}

func blockedMeshPort(t *testing.T, drops bool, dialError string) {
	c := newCluster(t, 3)
	n1, n3 := c.nodes[0], c.nodes[2]
	if drops {
		dropConnections(t, n3.meshAddress())
	}
	write(t, n3.path("holdfast.toml"), strings.Replace(c.toml(n3), "[cluster]\n", "[cluster]\nlisten = \""+n3.at.Host+":0\"\n", 1))
	for _, n := range c.nodes {
		n.start(t)
	}
	n1.wantStatusText(t, "n3 is running (it connects to this node), but has no mesh link to n1; dial "+n3.meshAddress()+": "+dialError, true)
	n3.wantStatusText(t, "n2 is running", true)
	for _, n := range []*node{n1, n3} {
		n.wantStatusText(t, "let n1 reach the mesh address of n3 ("+n3.meshAddress()+")", true)
		n.wantStatusText(t, "start n", false)
		if _, refusal, err := get(n.monitorURL("/found")); err != nil || !strings.Contains(string(refusal), "no status from") || strings.Contains(string(refusal), "--without") {
			t.Errorf("%s refuses a founding with %q, %v", n.name, refusal, err)
		}
	}
}

// TestRemovedMemberIsNotAdvertised: clients stop learning the address of a member that was removed and still
// runs, also after its reload and its restart. They learn it again when it is added back.
func TestRemovedMemberIsNotAdvertised(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := startCluster(t, 3)
	c.waitFormed(t)
	all := c.nodes
	c.retired = all
	n1, n2, n3 := all[0], all[1], all[2]
	list := func(members ...*node) {
		c.nodes = members
		for _, n := range []*node{n1, n2} {
			n.configure(t, c)
			n.reload(t)
		}
	}
	n1.wantAdvertised(t, n2, n3)

	for _, restarts := range []bool{false, true} {
		list(n1, n2)
		n3.wantStatusText(t, "this node is not a member of the cluster: it was removed", true)
		n1.wantAdvertised(t, n2)
		if n3.reload(t); restarts {
			n3.stop(t)
			n3.start(t)
			n3.wantStatusText(t, "is not among the members", true)
		}
		n3.wantAdvertised(t, n1, n2) // so its routes are up
		n1.wantAdvertised(t, n2)
		n2.wantAdvertised(t, n1)

		list(all...)
		c.waitFormed(t)
		n1.wantAdvertised(t, n2, n3)
	}
}
