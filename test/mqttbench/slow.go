package main

import (
	"errors"
	"net"
	"syscall"
	"time"
)

// slowLine dials connections that read about 200 KB a second until it ends, and at full speed afterwards.
type slowLine struct{ ends time.Time }

// newSlowLine outlasts the default write_deadline.
func (t *trial) newSlowLine() slowLine {
	return slowLine{ends: time.Now().Add(15 * time.Second / time.Duration(t.scale))}
}

// Dial asks for the packets of Ethernet. With those of loopback, the node's kernel would take megabytes at once.
func (l slowLine) Dial(network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: timeout, Control: func(_, _ string, raw syscall.RawConn) error {
		var errSegment, errBuffer error
		err := raw.Control(func(fd uintptr) {
			errSegment = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1400)
			errBuffer = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 32<<10)
		})
		return errors.Join(err, errSegment, errBuffer)
	}}
	conn, err := dialer.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return slowConn{conn, l}, nil
}

type slowConn struct {
	net.Conn
	line slowLine
}

func (c slowConn) Read(b []byte) (int, error) {
	count, err := c.Conn.Read(b)
	time.Sleep(min(time.Duration(count)*5*time.Microsecond, time.Until(c.line.ends)))
	return count, err
}
