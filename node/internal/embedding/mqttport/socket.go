package mqttport

import (
	"cmp"
	"io"
	"net"
	"syscall"
)

const (
	// quietBufferBytes is the first read of a link that has been quiet.
	quietBufferBytes = 2 << 10
	readBufferBytes  = 64 << 10
)

// socketOf returns the socket below TLS. Closing it never waits for the peer.
func socketOf(conn net.Conn) net.Conn {
	if upper, is := conn.(interface{ NetConn() net.Conn }); is {
		return socketOf(upper.NetConn())
	}
	return conn
}

// plainSocket reads without holding a buffer while it waits, and writes without waiting. It has one reader and one writer at
// a time. Their arguments and results are fields, so that a call allocates no closure.
type plainSocket struct {
	raw               syscall.RawConn
	tryRead, tryWrite func(fd uintptr) (done bool)
	readBytes         func() int // is asked after the wait

	expectsMuch bool
	buffer      *[]byte
	count       int
	failure     error

	unwritten []byte
}

// newPlainSocket returns nil unless the connection is plain TCP.
func newPlainSocket(conn net.Conn, readBytes func() int) *plainSocket {
	socket, isPlain := conn.(*net.TCPConn)
	if !isPlain {
		return nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil
	}
	s := &plainSocket{raw: raw, readBytes: readBytes}
	s.tryRead, s.tryWrite = s.readOnce, s.writeOnce
	return s
}

// read waits for bytes. Unless it fails, the caller passes the buffer to putBuffer.
func (s *plainSocket) read(isBusy bool) (buffer *[]byte, count int, err error) {
	s.expectsMuch = isBusy || s.count >= quietBufferBytes
	if err := s.raw.Read(s.tryRead); err != nil {
		return nil, 0, err
	}
	buffer, s.buffer = s.buffer, nil
	if buffer == nil {
		return nil, 0, cmp.Or(s.failure, io.EOF)
	}
	return buffer, s.count, nil
}

func (s *plainSocket) readOnce(fd uintptr) (done bool) {
	bytes := s.readBytes()
	if !s.expectsMuch {
		bytes = min(bytes, quietBufferBytes)
	}
	buffer := getBuffer(bytes)
	for s.failure = syscall.EINTR; s.failure == syscall.EINTR; {
		s.count, s.failure = syscall.Read(int(fd), (*buffer)[:bytes])
	}
	if s.count > 0 {
		s.buffer = buffer
		return true
	}
	putBuffer(buffer)
	return s.failure != syscall.EAGAIN
}

// write returns what the socket has not taken at once. After an error that is everything.
func (s *plainSocket) write(b []byte) (rest []byte) {
	s.unwritten = b
	_ = s.raw.Write(s.tryWrite) // the writer meets the error again
	rest, s.unwritten = s.unwritten, nil
	return rest
}

func (s *plainSocket) writeOnce(fd uintptr) (done bool) {
	if count, _ := syscall.Write(int(fd), s.unwritten); count > 0 {
		s.unwritten = s.unwritten[count:]
	}
	return true
}

// peek waits for the first byte of a TCP connection, and leaves it there.
func peek(conn net.Conn) (byte, error) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return 0, err
	}
	var first [1]byte
	var count int
	var failure error
	err = raw.Read(func(fd uintptr) bool {
		count, _, failure = syscall.Recvfrom(int(fd), first[:], syscall.MSG_PEEK)
		return failure != syscall.EAGAIN
	})
	if count <= 0 {
		return 0, cmp.Or(err, failure, io.EOF)
	}
	return first[0], nil
}
