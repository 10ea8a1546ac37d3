package forward

import (
	"slices"

	"holdfast/node/internal/frontend"
)

// Port is one front end of a member.
type Port struct {
	Name     string // the same on every member
	Frontend frontend.Frontend
	// Origin and Bus are nil for a front end whose messages are not forwarded.
	Origin frontend.Origin
	Bus    Bus
}

// ports are the front ends of a member by place. A place keeps its name for the life of the process.
type ports []Port

// place returns the place of the named front end, or -1. Members that are restarted one after the
// other with a changed configuration have different front ends.
func (p ports) place(name string) int {
	return slices.IndexFunc(p, func(port Port) bool { return port.Name == name })
}

func (p ports) bus(name string) Bus {
	if place := p.place(name); place >= 0 {
		return p[place].Bus
	}
	return nil
}
