package peering

import (
	"cmp"
	"fmt"
	"net"
	"slices"

	"holdfast/internal/host/ports"
	"holdfast/node/config"
)

// WithOwnEntry returns a configuration whose member list has this node. If the file lacks the node, it
// is added as a leaving member. The file then has no addresses for it either, so the node chooses them.
// The other members learn the mesh address from its hellos, and the node dials their routes itself.
// The chosen ports stay reserved until the caller calls release, which it must do when the node ends.
func WithOwnEntry(cfg *config.Config) (_ *config.Config, release func(), _ error) {
	reserved := new(ports.Reservation)
	if cfg.IsMember() {
		return cfg, reserved.Release, nil
	}
	other := cfg.Cluster.Members[0]
	mesh, err := chooseAddress(cfg.Cluster.Listen, other.Mesh, reserved)
	routes, routesErr := chooseAddress(cfg.NATS.Routes, other.Routes, reserved)
	if err = cmp.Or(err, routesErr); err != nil {
		reserved.Release()
		return nil, nil, fmt.Errorf("the member list lacks %q, and no address can be chosen for it: %w; add its entry again, with leaving = true", cfg.Name, err)
	}
	next := *cfg
	next.Cluster.Members = append(slices.Clone(cfg.Cluster.Members), config.Member{Name: cfg.Name, Mesh: mesh, Routes: routes, Leaving: true})
	next.Cluster.Listen, next.NATS.Routes = cmp.Or(cfg.Cluster.Listen, mesh), cmp.Or(cfg.NATS.Routes, routes)
	return &next, reserved.Release, nil
}

// chooseAddress returns an address of this machine that the member at peer can reach. It follows the
// configured listen address, if there is one. Otherwise it prefers the peer's port, which a firewall
// is most likely to allow.
func chooseAddress(listen, peer string, reserved *ports.Reservation) (string, error) {
	host, port, _ := net.SplitHostPort(listen)
	if host != "" && !net.ParseIP(host).IsUnspecified() {
		return listen, nil
	}
	route, err := net.Dial("udp", peer) // this only looks up the route, and sends nothing
	if err != nil {
		return "", err
	}
	defer route.Close()
	own, theirs := route.LocalAddr().(*net.UDPAddr), route.RemoteAddr().(*net.UDPAddr)
	if port != "" {
		return net.JoinHostPort(own.IP.String(), port), nil
	}
	wanted := net.TCPAddr{IP: own.IP, Zone: own.Zone}
	if !own.IP.Equal(theirs.IP) && !own.IP.IsLoopback() { // on one machine, the peer needs its port itself
		wanted.Port = theirs.Port
	}
	if address, err := reserved.Add(wanted); err == nil {
		return address, nil
	}
	wanted.Port = 0
	return reserved.Add(wanted)
}
