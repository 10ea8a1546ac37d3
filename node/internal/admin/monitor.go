package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"time"
)

// requestTimeout bounds a request to the monitor.
const requestTimeout = 10 * time.Second

// responseTimeout bounds a response. A profile and the removal of a large store take a long
// time.
const responseTimeout = 2 * time.Minute

// Options configure a Monitor.
type Options struct {
	Address  string   // HOST:PORT; port 0 selects a free port
	Members  []string // the names of all members, for the labels of metrics
	Board    *Board
	Operator Operator
	Logger   *slog.Logger
}

// Monitor is a node's HTTP server.
type Monitor struct {
	board   *Board
	server  *http.Server
	address net.Addr
}

// Listen starts a monitor, which serves until Close.
func Listen(opts Options) (*Monitor, error) {
	listener, err := net.Listen("tcp", opts.Address)
	if err != nil {
		return nil, fmt.Errorf("listen for the monitor (monitor.listen): %w", err)
	}
	m := &Monitor{board: opts.Board, address: listener.Addr()}
	set := newMetrics(m.board, opts.Members)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", m.serveHealth)
	mux.HandleFunc("GET /status", m.serveStatus)
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) { writeMetrics(w, m.board, set) })
	serveOperator(mux, m.board, opts.Operator)
	mux.HandleFunc("GET /debug/pprof/", operatorOnly(pprof.Index))
	mux.HandleFunc("GET /debug/pprof/profile", operatorOnly(pprof.Profile))
	m.server = &http.Server{Handler: mux, ConnContext: withConn, ReadHeaderTimeout: requestTimeout, ReadTimeout: requestTimeout, WriteTimeout: responseTimeout}
	go func() {
		if err := m.server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			opts.Logger.Error("the HTTP monitor stopped", "error", err)
		}
	}()
	return m, nil
}

// Addr returns the address that the monitor listens on.
func (m *Monitor) Addr() net.Addr { return m.address }

// Close closes the listener and all connections.
func (m *Monitor) Close() { m.server.Close() }

func (m *Monitor) serveHealth(w http.ResponseWriter, _ *http.Request) {
	status := m.board.Status()
	if status == nil || !status.Serving {
		reason := m.board.startState()
		if status != nil && status.Waiting != "" {
			reason = status.Waiting
		}
		http.Error(w, "not serving: "+reason, http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}

func (m *Monitor) serveStatus(w http.ResponseWriter, _ *http.Request) {
	status := m.board.Status()
	if status == nil {
		http.Error(w, m.board.startState(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	encoder.Encode(status)
}
