package bus

import (
	"net"
	"syscall"
)

// maxDirectWrite is the most that Flush writes itself. Copying more into the socket takes longer
// than waking the writer.
const maxDirectWrite = 16 << 10

// directWriter writes to a socket without ever waiting. It saves a small response the hop to the
// writer's goroutine.
type directWriter struct {
	socket syscall.RawConn // nil: no connection
	try    func(fd uintptr) bool

	// Of the call in progress, so that it allocates no closure.
	bytes   []byte
	written int
}

// use selects the connection, which may be nil.
func (w *directWriter) use(conn net.Conn) {
	w.socket = nil
	if c, ok := conn.(syscall.Conn); ok {
		w.socket, _ = c.SyscallConn() // it fails only for a connection that is closed
	}
	w.try = func(fd uintptr) bool {
		n, _ := syscall.Write(int(fd), w.bytes) // the writer meets a lasting error again
		w.written = max(n, 0)
		return true
	}
}

// write returns how many of the bytes the socket took at once. Nobody else may be writing.
func (w *directWriter) write(bytes []byte) int {
	if w.socket == nil || len(bytes) > maxDirectWrite {
		return 0
	}
	w.bytes, w.written = bytes, 0
	_ = w.socket.Write(w.try)
	w.bytes = nil
	return w.written
}
