package main

import (
	"net"
	"time"
)

// slowLine dials connections that read about 200 KB a second until it ends, and at full speed afterwards.
type slowLine struct{ ends time.Time }

// newSlowLine outlasts the default write_deadline.
func (t *trial) newSlowLine() slowLine {
	return slowLine{ends: time.Now().Add(15 * time.Second / time.Duration(t.scale))}
}

func (l slowLine) Dial(network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: timeout, Control: narrowLine(32 << 10)}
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
