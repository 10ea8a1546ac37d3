package impact

import (
	"context"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/forecast"
	"holdfast/internal/host/ports"
	"holdfast/mesh/transport"
	"holdfast/node/embedding/natsembed"
)

// harmsToClients looks at the connections that the node has now. An edit that takes a login away, or that demands more
// of clients, does so on purpose. It gets only a notice, because nothing may delay the lockout of a stolen password.
func (c *comparison) harmsToClients() (harms []forecast.Harm) {
	counts := map[string]int{}
	add := func(kind forecast.Kind, format string, args ...any) {
		h := c.harm(kind, format, args...)
		if counts[h.Text] == 0 {
			harms = append(harms, h)
		}
		counts[h.Text]++
	}
	bound := boundHosts{}
	for _, conn := range c.Connections {
		if c.applied.Hub != nil && conn.Port == natsembed.LeafPort {
			continue // harmsToSites also covers the sites that are offline
		}
		old, next := c.started.Entrances.Ports[conn.Port], c.next.Entrances.Ports[conn.Port]
		event := "restart"
		if applied := c.applied.Entrances.Ports[conn.Port]; applied.IsReloaded {
			old, next, event = applied, c.successorOf(conn.Port), "reload"
		}
		hasTLS := len(c.applied.Entrances.Ports[conn.Port].Chain) > 0
		switch {
		case next.Number == 0:
			add(forecast.CutsOffClients, "after a %s, nothing listens for the %s that connect to %s; keep the port, or disconnect them first",
				event, conn.Port, addressOf(old))
		case next.Interface != old.Interface && lacksInterface(next.Interface):
			add(forecast.CutsOffClients, "after a %s, the %s that connect to %s need the interface %s, which this machine lacks; "+
				"correct bind_interface, or disconnect them first", event, conn.Port, addressOf(old), next.Interface)
		case !bound.stillAccepts(old, next, conn):
			add(forecast.CutsOffClients, "after a %s, the %s that connect to %s must connect to %s; correct the address, or disconnect them first",
				event, conn.Port, addressOf(old), addressOf(next))
		case conn.HasTLS && len(next.Chain) == 0:
			add(forecast.CutsOffClients, "the %s that demand TLS cannot connect again, because their port has no certificate any more", conn.Port)
		case conn.HasTLS || len(next.Chain) == 0 || (old.AllowsPlain && next.AllowsPlain):
		case next.AllowsPlain:
			add(forecast.Notice, "the %s without TLS cannot connect again until a restart, because only that applies allow_non_tls", conn.Port)
		case !hasTLS || old.AllowsPlain:
			add(forecast.Notice, "the %s that connect without TLS must trust the new certificate to connect again", conn.Port)
		}
		if conn.Port == natsembed.GatewayPort {
			continue // the logins and the limit are for the others
		}
		for _, key := range next.Demands {
			if !slices.Contains(c.applied.Entrances.Ports[conn.Port].Demands, key) {
				add(forecast.Notice, "with tls.%s, the %s that are not set up for it cannot connect again", key, conn.Port)
			}
		}
		if limit := c.next.Entrances.MaxConnections; limit != c.applied.Entrances.MaxConnections && limit > 0 && limit < len(c.Connections) {
			add(forecast.Notice, "max_connections = %d closes some of the connections", limit)
		}
		login, hadLogin := c.applied.Entrances.Logins[conn.User]
		switch now, hasLogin := c.next.Entrances.Logins[conn.User]; {
		case !hadLogin || (hasLogin && now == login):
		case conn.User == "":
			add(forecast.Notice, "the connections without a user need a login from now on")
		case conn.User == natsembed.TokenLogin:
			add(forecast.Notice, "the connections with the present token can no longer log in")
		default:
			add(forecast.Notice, "the user %q can no longer log in as it does now", conn.User)
		}
	}
	for i := range harms {
		harms[i].Amount = " (connections now: " + strconv.Itoa(counts[harms[i].Text]) + ")"
	}
	return harms
}

// successorOf returns the next form of a listener of mqtt.include. The names of listeners that share a port depend on their
// order, so an unchanged listener may have another name.
func (c *comparison) successorOf(name string) natsembed.Port {
	old, all := c.applied.Entrances.Ports[name], c.next.Entrances.Ports
	for _, candidate := range slices.Concat([]string{name}, sortedKeys(all)) {
		if next := all[candidate]; next.IsReloaded && next.Host == old.Host && next.Number == old.Number && next.Interface == old.Interface {
			return next
		}
	}
	return all[name]
}

// lookupTimeout bounds the resolution of one host name.
const lookupTimeout = 3 * time.Second

// boundHosts remembers the addresses of the host of a listen address.
type boundHosts map[string][]net.IP

// of returns the address at which a port would admit a connection. That is the first one of IPv4, as with net.Listen. But a
// listener of mqtt.include opens both families. A name that does not resolve stands for itself.
func (b boundHosts) of(port natsembed.Port, conn natsembed.Connection) string {
	ips, isKnown := b[port.Host]
	if !isKnown {
		ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
		defer cancel()
		ips, _ = net.DefaultResolver.LookupIP(ctx, "ip", port.Host) // an error leaves it empty
		b[port.Host] = ips
	}
	if len(ips) == 0 {
		return port.Host
	}
	wantsIPv6 := port.IsReloaded && strings.Contains(conn.From, ":")
	first := slices.IndexFunc(ips, func(ip net.IP) bool { return (ip.To4() == nil) == wantsIPv6 })
	return ips[max(first, 0)].String()
}

// stillAccepts reports whether the address that a connection has dialled leads to the next port too. That address is
// unknown for a port on every interface, but a client on loopback has dialled loopback.
func (b boundHosts) stillAccepts(old, next natsembed.Port, conn natsembed.Connection) bool {
	switch {
	case old.Number != next.Number:
		return false
	case old.Host == next.Host || isEveryInterface(next.Host):
		return true
	case isEveryInterface(old.Host):
		address := b.of(next, conn)
		return net.ParseIP(address) != nil && isLoopback(conn.From) == isLoopback(address)
	}
	return b.of(old, conn) == b.of(next, conn)
}

func lacksInterface(name string) bool {
	index, err := ports.InterfaceIndex(name)
	return name != "" && err == nil && index == 0
}

func isEveryInterface(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

func isLoopback(host string) bool { return transport.Loopback(net.JoinHostPort(host, "0")) }

func addressOf(port natsembed.Port) string {
	return net.JoinHostPort(port.Host, strconv.Itoa(max(port.Number, 0)))
}

func sortedKeys[V any](byName map[string]V) []string { return slices.Sorted(maps.Keys(byName)) }
