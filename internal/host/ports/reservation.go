package ports

import (
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// A Reservation holds TCP ports for listeners that open later. The kernel gives none of them to an outgoing connection,
// or to a socket that asks for any free port. A listener that names such a port still gets it. The zero value is empty.
type Reservation struct{ sockets []int }

// Add reserves the port of an address, or a free one for port 0, and returns the address with that port.
// It fails if a listener could not use the address. The IP address must be a specific one.
func (r *Reservation) Add(address net.TCPAddr) (string, error) {
	network, family := "tcp6", unix.AF_INET6
	if address.IP.To4() != nil {
		network, family = "tcp4", unix.AF_INET
	}
	socket, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", os.NewSyscallError("socket", err)
	}
	if address.Port, err = bindShared(socket, socketAddress(network, &address)); err != nil {
		unix.Close(socket)
		return "", err
	}
	r.sockets = append(r.sockets, socket)
	return address.String(), nil
}

// bindShared binds a socket so that a listener may share its port, and returns that port.
func bindShared(socket int, address unix.Sockaddr) (int, error) {
	if err := unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return 0, os.NewSyscallError("setsockopt", err)
	}
	if err := unix.Bind(socket, address); err != nil {
		return 0, os.NewSyscallError("bind", err)
	}
	switch bound, err := unix.Getsockname(socket); bound := bound.(type) {
	case *unix.SockaddrInet4:
		return bound.Port, nil
	case *unix.SockaddrInet6:
		return bound.Port, nil
	default:
		return 0, os.NewSyscallError("getsockname", err)
	}
}

// Release gives up all ports. The listeners on them stay open.
func (r *Reservation) Release() {
	for _, socket := range r.sockets {
		unix.Close(socket)
	}
	r.sockets = nil
}
