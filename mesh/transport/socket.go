package transport

import (
	"io"
	"net"
	"os"
	"syscall"
)

// socketReader is a TCP connection that reads through transfer. One goroutine reads at a time.
type socketReader struct {
	net.Conn
	socket syscall.RawConn
	read   func(fd uintptr) bool

	// Of the call in progress, so that it allocates no closure.
	bytes  []byte
	filled int
	errno  syscall.Errno
}

// withSocketReader returns conn itself if it is not a TCP connection.
func withSocketReader(conn net.Conn) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	socket, err := tcp.SyscallConn()
	if err != nil {
		return conn
	}
	r := &socketReader{Conn: conn, socket: socket}
	r.read = func(fd uintptr) bool {
		r.filled, r.errno = transfer(syscall.SYS_READ, fd, r.bytes)
		return r.errno != syscall.EAGAIN
	}
	return r
}

func (r *socketReader) Read(bytes []byte) (int, error) {
	r.bytes = bytes
	err := r.socket.Read(r.read)
	r.bytes = nil
	switch {
	case err != nil:
		return 0, r.failure(plainCause(err))
	case r.errno != 0:
		return 0, r.failure(os.NewSyscallError("read", r.errno))
	case r.filled == 0 && len(bytes) > 0:
		return 0, io.EOF
	}
	return r.filled, nil
}

// failure returns the error that the connection's own Read would return.
func (r *socketReader) failure(cause error) error {
	return &net.OpError{Op: "read", Net: "tcp", Source: r.LocalAddr(), Addr: r.RemoteAddr(), Err: cause}
}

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
		w.written, _ = transfer(syscall.SYS_WRITE, fd, w.bytes) // the next blocking write meets a lasting error again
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
