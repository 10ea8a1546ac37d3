package site

import (
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"holdfast/mesh/transport"
	"holdfast/node/config"
)

// The standard ports of a member.
const (
	clientPort  = 4222
	routesPort  = config.DefaultRoutesPort
	meshPort    = config.DefaultMeshPort
	MonitorPort = 8222
	consolePort = 8443
	mqttPort    = 8883
)

// Layout is the cluster for which init writes configurations.
type Layout struct {
	Cluster string
	Members []Planned
	Local   bool // all members are on loopback
	Secure  bool // the site gets site.toml, an authority and users

	// MQTT gives the members of a secure site a port for devices.
	MQTT bool
	// Keys is x509.RSA for an authority and certificates with such keys. Any other value gives ECDSA.
	Keys x509.PublicKeyAlgorithm
	// Tunnel lets the administrators of the hub reach the members' ssh ports.
	Tunnel bool
	// SecretFile is the operator's file with the cluster secret, or "".
	SecretFile string

	hub            *invitation // nil unless the site joins a hub
	invitationFile string      // the path of hub
	invitation     []byte      // its content
	storage        storage
}

// Join makes a secure layout a site of the hub whose invitation is in a file. It returns the site's name at the hub.
func (l *Layout) Join(path string) (string, error) {
	hub, content, err := readInvitation(path)
	if err != nil {
		return "", err
	}
	l.hub, l.invitationFile, l.invitation = hub, path, content
	return hub.Site, nil
}

// Planned is a member of a layout.
type Planned struct {
	Name   string
	host   string
	offset int  // of its ports from the standard ports
	avoids bool // it avoids leading
}

// NewLayout reads operands of the form NAME=HOST or NAME=HOST:PORT, also with commas between them.
// The layout is secure if it is told to be, or if other machines can reach it and mayBeOpen is false.
func NewLayout(cluster string, secure, mayBeOpen bool, operands []string) (*Layout, error) {
	if err := config.CheckName(cluster); err != nil {
		return nil, fmt.Errorf("--cluster %q: %w", cluster, err)
	}
	l := &Layout{Cluster: cluster, Local: true}
	for _, operand := range strings.Fields(strings.ReplaceAll(strings.Join(operands, " "), ",", " ")) {
		if err := l.add(operand); err != nil {
			return nil, fmt.Errorf("member %q: %w", operand, err)
		}
	}
	if len(l.Members) == 0 {
		return nil, errors.New("name the members, as in: holdfast init n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3")
	}
	l.Secure = secure || !l.Local && !mayBeOpen
	for _, m := range l.Members {
		if err := CheckDirectoryName(m.Name); err != nil && l.Secure {
			return nil, fmt.Errorf("member %q: %w", m.Name, err)
		}
		if l.Secure && net.ParseIP(m.host).IsUnspecified() {
			return nil, fmt.Errorf("member %q: a certificate cannot name %s; give the machine's IP address or host name, "+
				"or use --open for a site without users and TLS", m.Name, m.host)
		}
		if !l.Local && transport.Loopback(m.Mesh()) {
			return nil, fmt.Errorf("member %q: the other machines cannot reach the loopback address %s; give its address on the network", m.Name, m.host)
		}
	}
	return l, nil
}

func (l *Layout) add(operand string) error {
	name, address, _ := strings.Cut(operand, "=")
	if address == "" {
		return errors.New("write NAME=ADDRESS, such as n1=10.0.0.1")
	}
	if err := config.CheckName(name); err != nil {
		return err
	}
	if slices.ContainsFunc(l.Members, func(m Planned) bool { return strings.EqualFold(m.Name, name) }) {
		return errors.New("another member has that name")
	}
	m := Planned{Name: name, host: strings.Trim(address, "[]")}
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
	lowest, highest := 1024+meshPort-clientPort, math.MaxUint16+meshPort-MonitorPort
	switch doubt := doubtAbout(port); {
	case port >= lowest && port <= highest:
		return nil
	case doubt != "":
		return errors.New(doubt + "; leave the port out")
	}
	return fmt.Errorf("the address must be HOST, or HOST:PORT with a mesh port from %d to %d", lowest, highest)
}

// Doubt says why the member's mesh port is probably meant for something else, or returns "".
func (m Planned) Doubt() string { return doubtAbout(meshPort + m.offset) }

// plannedFor gives a member of site.toml the ports that go with its mesh port, or else the standard ones.
func plannedFor(m Member) Planned {
	_, text, _ := net.SplitHostPort(m.mesh)
	port, _ := strconv.Atoi(text)
	if checkMeshPort(port) != nil {
		port = meshPort
	}
	return Planned{Name: m.Name, host: m.Host, offset: port - meshPort}
}

// doubtAbout says why a mesh port is probably meant for something else, or returns "".
func doubtAbout(port int) string {
	const usualOffsets = 10
	for use, usual := range map[string]int{"clients": clientPort, "routes": routesPort, "the monitor": MonitorPort} {
		if port >= usual && port < usual+usualOffsets {
			return fmt.Sprintf("%d is a usual port for %s, but HOST:PORT sets the mesh port (normally %d) and moves all other ports with it", port, use, meshPort)
		}
	}
	return ""
}

// MarkAvoiding marks the members that avoid leading.
func (l *Layout) MarkAvoiding(names []string) error {
	for _, name := range names {
		i := slices.IndexFunc(l.Members, func(m Planned) bool { return m.Name == name })
		if i < 0 {
			return fmt.Errorf("--avoid-leading %q: no member has that name; give the NAME of a NAME=ADDRESS", name)
		}
		l.Members[i].avoids = true
	}
	return nil
}

// sharesPorts reports whether two members would listen on one port. Monitors listen on 127.0.0.1,
// so all loopback addresses count as one.
func (m *Planned) sharesPorts(other Planned) bool {
	return m.offset == other.offset && (m.host == other.host || transport.Loopback(m.Mesh()) && transport.Loopback(other.Mesh()))
}

func (m Planned) address(host string, port int) string {
	return net.JoinHostPort(host, strconv.Itoa(port+m.offset))
}

// Mesh, Routes and Monitor return the addresses of these ports.
func (m Planned) Mesh() string    { return m.address(m.host, meshPort) }
func (m Planned) Routes() string  { return m.address(m.host, routesPort) }
func (m Planned) Monitor() string { return m.address("127.0.0.1", MonitorPort) }

// Clients returns the address on which the member listens for clients.
func (m Planned) Clients() string { return m.listenAddress(clientPort) }

// Console returns the address on which a secure member serves the console, or "" if its port would be too high.
func (m Planned) Console() string {
	if consolePort+m.offset > math.MaxUint16 {
		return ""
	}
	return m.listenAddress(consolePort)
}

// ConsoleURL returns the address that a browser opens.
func (m Planned) ConsoleURL() string { return "https://" + m.address(m.host, consolePort) }

func (m Planned) listenAddress(port int) string {
	if transport.Loopback(m.Mesh()) {
		return m.address(m.host, port)
	}
	return m.address("0.0.0.0", port)
}

// BracketedHost returns the host as scp takes it.
func (m Planned) BracketedHost() string {
	return strings.TrimSuffix(net.JoinHostPort(m.host, ""), ":")
}
