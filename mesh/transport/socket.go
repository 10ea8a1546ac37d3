package transport

import (
	"net"
	"syscall"
)

// socketWriter writes to a socket without ever waiting.
type socketWriter struct {
	socket syscall.RawConn // nil: the connection is not a socket
	write  func(fd uintptr) bool

	// Of the call in progress, so that it allocates no closure.
	bytes   []byte
	written int
}

func (w *socketWriter) use(conn net.Conn) {
	if c, ok := conn.(syscall.Conn); ok {
		w.socket, _ = c.SyscallConn() // it fails only for a connection that is closed
	}
	w.write = func(fd uintptr) bool {
		n, _ := syscall.Write(int(fd), w.bytes) // the next blocking write meets a lasting error again
		w.written = max(n, 0)
		return true
	}
}

// try writes what the socket takes at once. It moves the rest to the start of bytes and returns it.
func (w *socketWriter) try(bytes []byte) (rest []byte) {
	if w.socket == nil {
		return bytes
	}
	w.bytes, w.written = bytes, 0
	_ = w.socket.Write(w.write)
	w.bytes = nil
	return bytes[:copy(bytes, bytes[w.written:])]
}
