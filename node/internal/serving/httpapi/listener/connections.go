package listener

import (
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"sync"
)

const maxConnections = 512

// connections bounds the open connections. At the bound, a new one takes the place of the one that has been without
// a request for longest. So silent connections cannot lock callers out.
type connections struct {
	limit int

	mu     sync.Mutex
	active map[net.Conn]bool // with a request in flight
	silent []net.Conn        // the others, oldest first
}

func newConnections(limit int) *connections {
	return &connections{limit: limit, active: map[net.Conn]bool{}}
}

// follow is an http.Server's ConnState.
func (c *connections) follow(conn net.Conn, state http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.active, conn)
	if i := slices.Index(c.silent, conn); i >= 0 {
		c.silent = slices.Delete(c.silent, i, i+1)
	}
	switch state {
	case http.StateActive:
		c.active[conn] = true
	case http.StateNew, http.StateIdle:
		c.silent = append(c.silent, conn)
	}
	if state == http.StateNew && len(c.active)+len(c.silent) > c.limit {
		cut(c.silent[0]) // the new one, if all others are active
		c.silent = slices.Delete(c.silent, 0, 1)
	}
}

func (c *connections) cutSilent() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.silent {
		cut(conn)
	}
}

// cut closes a connection at once. Closing TLS could wait for the peer.
func cut(conn net.Conn) {
	if secured, ok := conn.(*tls.Conn); ok {
		conn = secured.NetConn()
	}
	_ = conn.Close()
}
