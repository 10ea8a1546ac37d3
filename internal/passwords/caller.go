package passwords

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// Caller is the client that offers a password. The zero value never hangs up.
type Caller struct {
	Host      string
	HasHungUp func() bool // must not block; may be nil
}

func (c Caller) hasHungUp() bool { return c.HasHungUp != nil && c.HasHungUp() }

// CallerAt returns the caller at the other end of a connection. It has hung up once either end has closed the socket.
// A wrapper of a socket must have the method NetConn, as a TLS connection has. Nothing is read from the connection.
func CallerAt(conn net.Conn) Caller {
	caller := Caller{HasHungUp: func() bool { return isClosed(conn) }}
	if address, isTCP := conn.RemoteAddr().(*net.TCPAddr); isTCP {
		caller.Host = address.IP.String()
	}
	return caller
}

func isClosed(conn net.Conn) bool {
	switch conn := conn.(type) {
	case interface{ NetConn() net.Conn }:
		return isClosed(conn.NetConn())
	case syscall.Conn:
		raw, err := conn.SyscallConn()
		if err != nil {
			return true
		}
		// POLLRDHUP also shows an end that lies behind unread bytes, such as the last alert of TLS.
		polled := []unix.PollFd{{Events: unix.POLLRDHUP}}
		err = raw.Control(func(fd uintptr) {
			polled[0].Fd = int32(fd)
			_, _ = unix.Poll(polled, 0) // a failure reports no event
		})
		return err != nil || polled[0].Revents != 0
	}
	return false
}
