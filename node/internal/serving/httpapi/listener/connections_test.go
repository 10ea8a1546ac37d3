package listener

import (
	"net"
	"net/http"
	"testing"
)

type fakeConn struct {
	net.Conn
	closed bool
}

func (c *fakeConn) Close() error {
	c.closed = true
	return nil
}

func TestANewConnectionReplacesOnlyASilentOne(t *testing.T) {
	all := newConnections(2)
	open := func(states ...http.ConnState) *fakeConn {
		conn := &fakeConn{}
		for _, state := range append([]http.ConnState{http.StateNew}, states...) {
			all.follow(conn, state)
		}
		return conn
	}
	busy, idle := open(http.StateActive), open(http.StateActive, http.StateIdle)
	third := open(http.StateActive)
	if busy.closed || !idle.closed || third.closed {
		t.Errorf("closed: the busy one %v, the idle one %v, the new one %v", busy.closed, idle.closed, third.closed)
	}
	if !open().closed || busy.closed || third.closed {
		t.Error("with all connections busy, the new one must be closed")
	}
	all.follow(busy, http.StateClosed)
	if open().closed {
		t.Error("a closed connection still counts")
	}
}
