package node

import (
	"context"
	"net"
	"time"

	"holdfast/node/embedding/natsembed"
	"holdfast/node/httpapi"
	"holdfast/node/httpapi/listener"
	"holdfast/node/httpapi/logins"
	"holdfast/node/status/collect/topics"
)

// httpDrainTimeout bounds how long a planned stop waits for the HTTP requests in flight.
const httpDrainTimeout = 5 * time.Second

// httpServer serves the console and the HTTP API. Its methods do nothing on nil.
type httpServer struct {
	listener *listener.Listener
	logins   *logins.Pool
}

// HTTPAddr is like ClientAddr for the console and the HTTP API. It is nil without http.listen.
func (n *Node) HTTPAddr() net.Addr {
	if n.http == nil {
		return nil
	}
	return n.http.listener.Addr()
}

// listenHTTP takes the port, so that a start fails before it opens a large store. Callers wait until serveHTTP.
func (n *Node) listenHTTP() error {
	if n.config.HTTP.Listen == "" {
		return nil
	}
	l, err := listener.Listen(n.config.HTTP.Listen, n.logger)
	if err != nil {
		return err
	}
	n.http = &httpServer{listener: l, logins: logins.NewPool(n.logger)}
	return nil
}

func (n *Node) serveHTTP(srv *natsembed.Server) {
	if n.http == nil {
		return
	}
	n.http.logins.Attach(srv)
	api := httpapi.New(httpapi.Options{
		Logins: n.http.logins, Status: n.board.Status, History: n.history, Inspect: n.inspect,
		Clock: n.observer.LogClock, ClearLosses: n.member.ClearLossesOf, BareETags: n.config.HTTP.BareETags,
		AckPrefix: n.member.AckPrefix, ReadMessage: n.member.ReadMessage,
		Inventory: n.observer.Inventory, StreamRate: n.observer.StreamRate,
		Clients: n.clients.Load(), DeleteSession: n.sessionPages().Delete, ClearRetained: n.clearRetained,
		Events:     n.siteEvents,
		RateLimits: &n.rateLimits,
		Topics:     topics.Tree{Loop: n.inspect, Clock: n.observer.LogClock, Broker: n.brokerOf},
	})
	n.http.listener.Serve(api, listener.Options{TLS: srv.ClientTLS, Hosts: n.config.HTTPHosts()})
	scheme := "http://"
	if srv.ClientTLS() != nil {
		scheme = "https://"
	}
	n.logger.Info("serving the console and the HTTP API", "address", scheme+n.HTTPAddr().String())
}

// drain closes the port, and lets the requests in flight finish while the node still serves.
func (s *httpServer) drain(ctx context.Context) {
	if s == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, httpDrainTimeout)
	defer cancel()
	s.listener.Drain(ctx)
	s.close()
}

func (s *httpServer) close() {
	if s != nil {
		s.listener.Close()
		s.logins.Close()
	}
}
