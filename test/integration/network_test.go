package integration

import (
	"fmt"
	"net"
	"strconv"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/slowline"
)

// network carries what the members of one cluster say to each other, so that a
// test can cut a member off whose process goes on. The member list names hosts.
// Each process resolves them by a hosts file of its own, in a mount namespace of
// its own: its own name as Debian does, to an address that nobody else reaches,
// another member's name to the wire that leads there. Clients and monitors are
// reached as ever.
type network struct {
	wires map[direction]*wire
}

// direction is who dials whom.
type direction struct{ from, to string }

// newNetwork lays the wires between the members of a cluster that has not
// started, and changes their configurations.
func newNetwork(t *testing.T, c *cluster) *network {
	t.Helper()
	requireNamespaces(t)
	w := &network{wires: make(map[direction]*wire)}
	c.network = w
	for _, from := range c.nodes {
		for _, to := range c.nodes {
			if from != to {
				w.wires[direction{from.name, to.name}] = newWire(t, to)
			}
		}
	}
	for _, n := range c.nodes {
		n.configure(t, c)
		w.attach(t, n)
	}
	return w
}

// attach makes a member's process see the network when it starts.
func (w *network) attach(t *testing.T, n *node) {
	t.Helper()
	hosts := fmt.Sprintf("127.0.0.1 localhost\n127.0.1.1 %s\n", hostName(n.name))
	for way, wire := range w.wires {
		if way.from == n.name {
			hosts += fmt.Sprintf("%s %s\n", wire.host, hostName(way.to))
		}
	}
	file := n.path("hosts")
	write(t, file, hosts)
	n.wrapper = []string{"unshare", "-r", "-m", "sh", "-c", `mount --bind "$0" /etc/hosts && exec setpriv --pdeathsig KILL "$@"`, file}
}

// hostName is the host of a member in a member list.
func hostName(member string) string { return member + ".test" }

// isolate cuts a member off from all others: nothing arrives in either
// direction, and no connection breaks because of that.
func (w *network) isolate(n *node) { w.forLinesOf(n, (*slowline.Line).Stall) }

// rejoin undoes isolate. What was on its way arrives now, as TCP would have it.
func (w *network) rejoin(n *node) { w.forLinesOf(n, (*slowline.Line).Mend) }

func (w *network) forLinesOf(n *node, change func(*slowline.Line)) {
	for way, wire := range w.wires {
		if way.from == n.name || way.to == n.name {
			change(wire.mesh)
			change(wire.routes)
		}
	}
}

// delayRoutes holds back all that crosses a NATS route, while the mesh goes on. It arrives with the call of resume.
func (w *network) delayRoutes() (resume func()) {
	for _, wire := range w.wires {
		wire.routes.Stall()
	}
	return func() {
		for _, wire := range w.wires {
			wire.routes.Mend()
		}
	}
}

// redirect makes new connections to a member reach another address, as they do
// when a machine takes over the address of another.
func (w *network) redirect(member string, to servers.Member) {
	for way, wire := range w.wires {
		if way.to == member {
			wire.mesh.Redirect(wire.addressAt(to.Host, servers.MeshPort))
			wire.routes.Redirect(wire.addressAt(to.Host, servers.RoutePort))
		}
	}
}

// wire leads from one member to another.
type wire struct {
	host         string // where the dialling member finds it
	firstPort    int    // of the member that is dialled
	mesh, routes *slowline.Line
}

// newWire listens at a host of its own, on the ports of the member.
func newWire(t *testing.T, to *node) *wire {
	t.Helper()
	w := &wire{host: freeAddress(t).Host, firstPort: to.at.Port}
	w.mesh = slowline.StartAt(t, w.addressAt(w.host, servers.MeshPort), to.at.Address(servers.MeshPort))
	w.routes = slowline.StartAt(t, w.addressAt(w.host, servers.RoutePort), to.at.Address(servers.RoutePort))
	return w
}

func (w *wire) addressAt(host string, port int) string {
	return net.JoinHostPort(host, strconv.Itoa(w.firstPort+port))
}

// reset breaks every connection. What is dialled next is carried.
func (w *wire) reset() {
	for _, line := range []*slowline.Line{w.mesh, w.routes} {
		line.Cut()
		line.Mend()
	}
}
