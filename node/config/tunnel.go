package config

import (
	"maps"
	"math"
	"slices"
)

// Tunnel lets the administrators of an invited site's hub reach the ssh port of each member.
type Tunnel struct {
	// SSHPort is the port at the host of each member's mesh address. Zero: 22.
	SSHPort int `toml:"ssh_port"`
	// SSHPorts has the members with another port, by name.
	SSHPorts map[string]int `toml:"ssh_ports"`
}

const tunnelInInvitation = "[tunnel] must not be in an invitation, because only the site may turn it on; remove it here, and put it into site.toml if you want it"

func (c *Config) checkTunnel() {
	t := c.Tunnel
	if t == nil {
		return
	}
	if c.Hub == nil {
		c.source.complain("tunnel", "[tunnel] needs the [hub] table of an invitation; include the file that `holdfast invite` has written, or remove [tunnel]")
	}
	if t.SSHPort > math.MaxUint16 {
		c.source.complain("tunnel.ssh_port", "tunnel.ssh_port = %d: must be a port from 1 to 65535", t.SSHPort)
	}
	for _, name := range slices.Sorted(maps.Keys(t.SSHPorts)) {
		switch {
		case !slices.ContainsFunc(c.Cluster.Members, func(m Member) bool { return m.Name == name }):
			c.source.complain("tunnel.ssh_ports", "tunnel.ssh_ports names %q, which is not in cluster.member; correct or remove it", name)
		case t.SSHPorts[name] > math.MaxUint16:
			c.source.complain("tunnel.ssh_ports", "tunnel.ssh_ports.%s = %d: must be a port from 1 to 65535", name, t.SSHPorts[name])
		}
	}
}

// hasKey reports whether the tree of a file has a top-level key, in any spelling.
func hasKey(tree map[string]any, key string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(tree)), func(written string) bool { return foldKey(written) == key })
}
