// Package ports opens TCP ports that are free as soon as their listener is closed. It also tries and reserves ports.
//
// A child process has a copy of each socket from its fork until its exec. A plain Close leaves the port with that copy.
// A program that embeds a node may start child processes at any moment.
package ports

import (
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// Listen is like net.Listen for TCP. The port is free when the listener's Close returns.
func Listen(address string) (net.Listener, error) {
	socket, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	return FreeOnClose(socket), nil
}

// FreeOnClose gives a plain TCP or Unix listener the Close of [Listen]. It returns any other listener unchanged.
// A Unix socket then refuses connections, but a child keeps an abstract name until its exec.
func FreeOnClose(socket net.Listener) net.Listener {
	switch plain := socket.(type) {
	case *net.TCPListener:
		return listener{plain}
	case *net.UnixListener:
		return listener{plain}
	}
	return socket
}

type plainListener interface {
	net.Listener
	File() (*os.File, error)
}

type listener struct{ plainListener }

// Close also shuts the socket down, which ends the listening of all its copies. That comes last and needs
// a descriptor of its own, because a waiting Accept must end with net.ErrClosed.
func (l listener) Close() error {
	duplicate, err := l.File()
	if err != nil { // the listener is closed already, or the process has no descriptor left
		return l.plainListener.Close()
	}
	defer duplicate.Close()
	err = l.plainListener.Close()
	_ = unix.Shutdown(int(duplicate.Fd()), unix.SHUT_RD) // if a sandbox refuses it, the port is still free after the child's exec
	return err
}
