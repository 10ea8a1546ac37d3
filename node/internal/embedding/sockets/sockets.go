// Package sockets asks the kernel about a connection, and takes no byte from it. A connection that is no socket has no bytes,
// and never hangs up.
package sockets

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// HasHungUp reports whether the peer has closed or reset its side, even behind bytes that are not read yet. A close behind a
// full buffer does not arrive. But then the peer responds to any data with a reset.
func HasHungUp(socket net.Conn) bool {
	events := 0
	err := control(socket, func(fd uintptr) {
		events, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0) // it fails with -1
	})
	return err != nil || events > 0
}

// HasBytes reports whether the kernel holds unread bytes.
func HasBytes(socket net.Conn) bool {
	count := 0
	_ = control(socket, func(fd uintptr) { // a closed socket has no bytes
		count, _, _ = syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	})
	return count > 0
}

func control(conn net.Conn, use func(fd uintptr)) error {
	socket, isSocket := conn.(syscall.Conn)
	if !isSocket {
		return nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Control(use)
}
