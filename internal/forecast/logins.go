package forecast

import (
	"maps"
	"slices"
)

// Logins is what a node remembers of the logins that have protected its data. An operator's consent makes it forget them.
type Logins struct {
	// HadUsers says that the node has run with users.
	HadUsers bool `json:"had_users,omitempty"`
	// Listeners is as the node has last run each port.
	Listeners Listeners `json:"listeners,omitempty"`
}

// Listeners describes those of mosquitto.conf by their ports: true if logins protect it, and false if it is open to the
// network. It lacks the other ports. Nobody changes such a map.
type Listeners map[int]bool

// OpenedBy returns the sorted ports that the next listeners open to the network, although logins have protected them.
// A new port counts too if it comes with the loss of the last login.
func (l Listeners) OpenedBy(next Listeners) (ports []int) {
	losesLastLogin := l.haveLogins() && !next.haveLogins()
	for port, isProtected := range next {
		wasProtected, isKnown := l[port]
		if !isProtected && (wasProtected || (!isKnown && losesLastLogin)) {
			ports = append(ports, port)
		}
	}
	slices.Sort(ports)
	return ports
}

func (l Listeners) haveLogins() bool { return slices.Contains(slices.Collect(maps.Values(l)), true) }

// With returns the listeners after the next ones have run. It remembers the ports that those lack.
func (l Listeners) With(next Listeners) Listeners {
	all := Listeners{}
	maps.Copy(all, l)
	maps.Copy(all, next)
	return all
}
