package ports

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// errBound ends a Listen after the bind has succeeded.
var errBound = errors.New("the address is free")

// Try returns the error that a listener on the address would get. It only binds the port. If it listened, a client
// that is waiting for the port could connect, and would be reset.
func Try(address string) error {
	config := net.ListenConfig{Control: bindOnly} // package net resolves the address, and prepares the socket as for a listener
	config.SetMultipathTCP(false)
	_, err := config.Listen(context.Background(), "tcp", address)
	if errors.Is(err, errBound) {
		return nil
	}
	return err
}

func bindOnly(network, address string, socket syscall.RawConn) error {
	local, err := net.ResolveTCPAddr("tcp", address) // it is numeric by now
	if err != nil {
		return err
	}
	var refusal error
	err = socket.Control(func(fd uintptr) { refusal = unix.Bind(int(fd), socketAddress(network, local)) })
	return cmp.Or(err, os.NewSyscallError("bind", refusal), errBound)
}

// socketAddress converts an address for a socket of the network "tcp4" or "tcp6".
func socketAddress(network string, local *net.TCPAddr) unix.Sockaddr {
	if network == "tcp4" {
		address := &unix.SockaddrInet4{Port: local.Port}
		copy(address.Addr[:], local.IP.To4())
		return address
	}
	zone, _ := strconv.Atoi(local.Zone) // a zone is the number or the name of an interface
	if named, err := net.InterfaceByName(local.Zone); err == nil {
		zone = named.Index
	}
	address := &unix.SockaddrInet6{Port: local.Port, ZoneId: uint32(zone)}
	if !local.IP.IsUnspecified() { // also 0.0.0.0 stands for all addresses of both families
		copy(address.Addr[:], local.IP)
	}
	return address
}
