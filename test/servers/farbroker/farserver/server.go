// Package farserver serves a farbroker.Broker over TCP or TLS.
package farserver

import (
	"crypto/tls"
	"net"
	"sync"
	"time"

	"holdfast/test/servers/farbroker"
)

// Server is safe for concurrent use.
type Server struct {
	listener net.Listener
	began    time.Time

	mu     sync.Mutex
	broker farbroker.Broker
}

// Start listens on a free port of a host. The configuration of TLS may be nil.
func Start(host string, limits farbroker.Limits, secure *tls.Config) (*Server, error) {
	listener, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return nil, err
	}
	if secure != nil {
		listener = tls.NewListener(listener, secure)
	}
	s := &Server{listener: listener, began: time.Now(), broker: farbroker.Broker{Limits: limits}}
	go func() {
		for {
			socket, err := listener.Accept()
			if err != nil {
				return
			}
			go s.serve(socket)
		}
	}()
	return s, nil
}

func (s *Server) serve(socket net.Conn) {
	defer socket.Close()
	write := func(data []byte) { _, _ = socket.Write(data) } // the read reports a failure
	conn := farbroker.Conn{Broker: &s.broker, Write: write, Close: func() { socket.Close() }}
	for buffer := make([]byte, 64<<10); ; {
		count, err := socket.Read(buffer)
		s.With(func(*farbroker.Broker) { conn.Read(buffer[:count], time.Since(s.began)) })
		if err != nil {
			return
		}
	}
}

// Address is the HOST:PORT to dial.
func (s *Server) Address() string { return s.listener.Addr().String() }

// With lends out the broker.
func (s *Server) With(use func(*farbroker.Broker)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	use(&s.broker)
}

// Close ends the server.
func (s *Server) Close() {
	s.listener.Close()
	s.With((*farbroker.Broker).HangUp)
}
