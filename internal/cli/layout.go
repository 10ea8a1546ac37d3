package cli

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"holdfast/internal/unit"
	"holdfast/mesh/transport"
	"holdfast/node/config"
)

// The standard ports of a member.
const (
	clientPort  = 4222
	routesPort  = 6222
	meshPort    = 7422
	monitorPort = 8222
)

// layout is the cluster for which init writes configurations.
type layout struct {
	Cluster string
	Members []plannedMember
	Local   bool // all members are on loopback
}

type plannedMember struct {
	Name   string
	host   string
	offset int  // of its ports from the standard ports
	avoids bool // it avoids leading
}

// newLayout reads operands of the form NAME=HOST or NAME=HOST:PORT, also with commas between them.
func newLayout(cluster string, operands []string) (*layout, error) {
	if err := config.CheckName(cluster); err != nil {
		return nil, fmt.Errorf("--cluster %q: %w", cluster, err)
	}
	l := &layout{Cluster: cluster, Local: true}
	for _, operand := range strings.Fields(strings.ReplaceAll(strings.Join(operands, " "), ",", " ")) {
		if err := l.add(operand); err != nil {
			return nil, fmt.Errorf("member %q: %w", operand, err)
		}
	}
	if len(l.Members) == 0 {
		return nil, errors.New("name the members, as in: holdfast init n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3")
	}
	for _, m := range l.Members {
		if !l.Local && transport.Loopback(m.Mesh()) {
			return nil, fmt.Errorf("member %q: the other machines cannot reach the loopback address %s; give its address on the network", m.Name, m.host)
		}
	}
	return l, nil
}

func (l *layout) add(operand string) error {
	name, address, _ := strings.Cut(operand, "=")
	if address == "" {
		return errors.New("write NAME=ADDRESS, such as n1=10.0.0.1")
	}
	if err := config.CheckName(name); err != nil {
		return err
	}
	if slices.ContainsFunc(l.Members, func(m plannedMember) bool { return strings.EqualFold(m.Name, name) }) {
		return errors.New("another member has that name")
	}
	m := plannedMember{Name: name, host: strings.Trim(address, "[]")}
	if _, err := netip.ParseAddr(m.host); err == nil || !strings.Contains(address, ":") {
		for slices.ContainsFunc(l.Members, m.sharesPorts) {
			m.offset++
		}
	} else {
		host, text, _ := net.SplitHostPort(address)
		port, _ := strconv.Atoi(text)
		m.host, m.offset = host, port-meshPort
		if err := checkMeshPort(port); err != nil {
			return err
		}
	}
	l.Members, l.Local = append(l.Members, m), l.Local && transport.Loopback(m.Mesh())
	return nil
}

// checkMeshPort refuses a port that would move the member's other ports out of the unprivileged range.
func checkMeshPort(port int) error {
	lowest, highest := 1024+meshPort-clientPort, math.MaxUint16+meshPort-monitorPort
	switch doubt := doubtAbout(port); {
	case port >= lowest && port <= highest:
		return nil
	case doubt != "":
		return errors.New(doubt + "; leave the port out")
	}
	return fmt.Errorf("the address must be HOST, or HOST:PORT with a mesh port from %d to %d", lowest, highest)
}

// doubtAbout says why a mesh port is probably meant for something else, or returns "".
func doubtAbout(port int) string {
	const usualOffsets = 10
	for use, usual := range map[string]int{"clients": clientPort, "routes": routesPort, "the monitor": monitorPort} {
		if port >= usual && port < usual+usualOffsets {
			return fmt.Sprintf("%d is a usual port for %s, but HOST:PORT sets the mesh port (normally %d) and moves all other ports with it", port, use, meshPort)
		}
	}
	return ""
}

// markAvoiding marks the members that avoid leading.
func (l *layout) markAvoiding(names []string) error {
	for _, name := range names {
		i := slices.IndexFunc(l.Members, func(m plannedMember) bool { return m.Name == name })
		if i < 0 {
			return fmt.Errorf("--avoid-leading %q: no member has that name; give the NAME of a NAME=ADDRESS", name)
		}
		l.Members[i].avoids = true
	}
	return nil
}

// sharesPorts reports whether two members would listen on one port. Monitors listen on 127.0.0.1,
// so all loopback addresses count as one.
func (m *plannedMember) sharesPorts(other plannedMember) bool {
	return m.offset == other.offset && (m.host == other.host || transport.Loopback(m.Mesh()) && transport.Loopback(other.Mesh()))
}

func (m plannedMember) address(host string, port int) string {
	return net.JoinHostPort(host, strconv.Itoa(port+m.offset))
}

func (m plannedMember) Mesh() string    { return m.address(m.host, meshPort) }
func (m plannedMember) Routes() string  { return m.address(m.host, routesPort) }
func (m plannedMember) Monitor() string { return m.address("127.0.0.1", monitorPort) }

func (m plannedMember) Clients() string {
	if transport.Loopback(m.Mesh()) {
		return m.address(m.host, clientPort)
	}
	return m.address("0.0.0.0", clientPort)
}

func (m plannedMember) bracketedHost() string {
	return strings.TrimSuffix(net.JoinHostPort(m.host, ""), ":")
}

// configuration returns the TOML file of one member.
func (l *layout) configuration(self plannedMember) []byte {
	store := unit.StateDirectory
	if l.Local {
		store = "data"
	}
	text := fmt.Appendf(nil, `# Written by holdfast init. config.example.toml describes every key.
name = %q
store = %q

[nats]
listen = %q
# Accounts, users and TLS, in nats-server's syntax. Until it has a user, clients need no password.
include = %q

[monitor]
listen = %q

[cluster]
name = %q
secret_file = %q
`, self.Name, store, self.Clients(), includeName, self.Monitor(), l.Cluster, secretName)
	if self.avoids {
		text = append(text, "# This member leads only while no other member can.\navoid_leading = true\n"...)
	}
	for _, m := range l.Members {
		text = fmt.Appendf(text, "\n[[cluster.member]]\nname = %q\nmesh = %q\nroutes = %q\n", m.Name, m.Mesh(), m.Routes())
	}
	return text
}

// firstInclude is the included file of a new member.
const firstInclude = `# Accounts, users and TLS for clients, in nats-server's syntax. Keep them the same on all members.
# Until this file has a user, clients need no password. After a change, reload each node.
#
# authorization { user: app, password: "a long random text" }
`
