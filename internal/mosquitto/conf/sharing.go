package conf

import (
	"fmt"
	"slices"
	"strings"
)

// This file says which sockets can share a port. The check of a configuration and the node both follow it.
// It compares addresses as text, so an IPv6 address should have its shortest spelling.

const loopbackInterface = "lo"

// String returns the address, and the interface if the socket has one.
func (s Socket) String() string {
	if s.Interface == "" {
		return s.Address()
	}
	return s.Address() + " on " + s.Interface
}

// Among returns the socket as a node opens it beside those listeners. Linux lets a socket for all addresses of one
// interface share its port only with sockets that are bound to other interfaces. So a socket on loopback gets its
// interface where it needs one.
func (s Socket) Among(listeners []Listener) Socket {
	isInTheWay := func(l Listener) bool { return l.Interface != "" && l.Collides(s) }
	if s.Interface == "" && s.isLoopback() && slices.ContainsFunc(listeners, isInTheWay) {
		s.Interface = loopbackInterface
	}
	return s
}

func (s Socket) isLoopback() bool {
	host := s.normalized().Host
	return host == "::1" || (strings.HasPrefix(host, "127.") && strings.Trim(host, "0123456789.") == "")
}

// Unreachable says why the socket gets no connection, although Linux opens it. Both results are "" if it gets them.
func (s Socket) Unreachable() (why, remedy string) {
	if s.Interface == "" || s.Interface == loopbackInterface || !s.isLoopback() {
		return "", ""
	}
	return fmt.Sprintf("it has the loopback address %s, but is bound to %s", s.Host, s.Interface),
		fmt.Sprintf("remove bind_interface to serve this machine, or put it below a line `listener %d` without an address to serve %s", s.Port, s.Interface)
}

// Collides reports whether Linux refuses to open both sockets. It resolves no name, so it is false where the result
// depends on the addresses of a name other than localhost.
func (s Socket) Collides(other Socket) bool {
	a, b := s.normalized(), other.normalized()
	switch {
	case a.Port != b.Port, a.Interface != b.Interface && a.Interface != "" && b.Interface != "":
		return false
	case a.Host == b.Host && a.Host != "": // without socket_domain, a name begins with its IPv4 address
		return (a.Network == "tcp6") == (b.Network == "tcp6")
	}
	return a.covers(b) || b.covers(a)
}

// covers reports whether s has all addresses of the other's family. Both are normalized.
func (s Socket) covers(other Socket) bool {
	return s.Host == "" && (s.Network == "tcp" || s.Network == other.Network)
}

// normalized gives equal sockets one spelling.
func (s Socket) normalized() Socket {
	s.Host = strings.ToLower(s.Host)
	switch {
	case s.Host == "localhost" && s.Network == "tcp6":
		s.Host = "::1"
	case s.Host == "localhost":
		s.Host = "127.0.0.1"
	}
	s.Network = s.Family()
	if strings.Trim(s.Host, "0.:") == "" {
		s.Host = ""
	}
	return s
}
