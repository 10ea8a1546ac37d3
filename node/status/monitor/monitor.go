package monitor

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/host/ports"
	"holdfast/node/status/nodestatus"
)

// requestTimeout bounds a request to the monitor.
const requestTimeout = 10 * time.Second

// responseTimeout bounds a response. A profile and the removal of a large store take a long
// time.
const responseTimeout = 2 * time.Minute

// Options configure a Monitor.
type Options struct {
	Address  string // HOST:PORT; port 0 selects a free port
	Board    *nodestatus.Board
	Operator Operator
	Logger   *slog.Logger
	// Routes adds further routes before the first request is served. It may be nil.
	Routes func(*Monitor)
}

// Monitor is a node's HTTP server.
type Monitor struct {
	board     *nodestatus.Board
	server    *http.Server
	address   net.Addr
	mux       *http.ServeMux
	natsPages atomic.Pointer[map[string]http.HandlerFunc] // by path; nil until the NATS server runs
}

// Listen starts a monitor, which serves until Close.
func Listen(opts Options) (*Monitor, error) {
	listener, err := ports.Listen(opts.Address)
	if err != nil {
		return nil, fmt.Errorf("listen for the monitor (monitor.listen): %w", err)
	}
	mux := http.NewServeMux()
	m := &Monitor{board: opts.Board, address: listener.Addr(), mux: mux}
	mux.HandleFunc("GET /healthz", m.serveHealth)
	mux.HandleFunc("GET /status", m.serveStatus)
	for _, path := range sharedPages {
		mux.HandleFunc("GET "+path, m.serveNATSPage)
	}
	serveOperator(mux, m.board, opts.Operator)
	m.HandleForOperator("GET /debug/pprof/", http.HandlerFunc(pprof.Index))
	m.HandleForOperator("GET /debug/pprof/profile", http.HandlerFunc(pprof.Profile))
	if opts.Routes != nil {
		opts.Routes(m)
	}
	m.server = &http.Server{Handler: mux, ConnContext: withConn, ReadHeaderTimeout: requestTimeout, ReadTimeout: requestTimeout, WriteTimeout: responseTimeout}
	go func() {
		if err := m.server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			opts.Logger.Error("the HTTP monitor stopped", "error", err)
		}
	}()
	return m, nil
}

// Handle adds a route for anybody who reaches the monitor. The pattern is that of http.ServeMux.
// The handler must ask IsOperator before it shows a user name, a client ID, another machine's address or a topic.
func (m *Monitor) Handle(pattern string, handler http.Handler) { m.mux.Handle(pattern, handler) }

// HandleForOperator adds a route for root and the node's own account, on this machine.
func (m *Monitor) HandleForOperator(pattern string, handler http.Handler) {
	m.mux.Handle(pattern, operatorOnly(handler.ServeHTTP))
}

// Addr returns the address that the monitor listens on.
func (m *Monitor) Addr() net.Addr { return m.address }

// Close closes the listener and all connections.
func (m *Monitor) Close() { m.server.Close() }

func (m *Monitor) serveHealth(w http.ResponseWriter, r *http.Request) {
	status := m.board.Status()
	if status == nil || !status.Serving {
		reason := m.board.StartState()
		if status != nil && status.Waiting != "" {
			reason = StatusFor(r, status).Waiting
		}
		http.Error(w, "not serving: "+reason, http.StatusServiceUnavailable)
		return
	}
	if slices.ContainsFunc(status.Problems, func(p health.Problem) bool { return p.Kind == health.NoUsers }) {
		http.Error(w, "not serving: the node has lost its users, and has locked some ports; `holdfast status` names them, and the remedy", http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}

func (m *Monitor) serveStatus(w http.ResponseWriter, r *http.Request) {
	status := StatusFor(r, m.board.Status())
	if status == nil {
		http.Error(w, m.board.StartState(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	encoder.Encode(status)
}
