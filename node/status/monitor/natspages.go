package monitor

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
)

// sharedPages are the pages of the NATS server's monitor that the node's monitor has too. The other
// pages would show clients and their subscriptions, so they remain behind http_port.
var sharedPages = []string{server.VarzPath, server.JszPath}

// ServeNATSPages makes /varz and /jsz respond as they do on nats-server. Until then they respond that
// the node is starting. report is nil if no account has JetStream.
func (m *Monitor) ServeNATSPages(srv *server.Server, report ReportFunc) {
	reports := &natsMonitor{report: report, slots: make(chan struct{}, maxPages)}
	handlers := make(map[string]http.HandlerFunc)
	for _, page := range natsPages(srv) {
		handlers[page.path] = func(w http.ResponseWriter, r *http.Request) { reports.serve(&page, w, r) }
		if report == nil {
			handlers[page.path] = page.original
		}
	}
	m.natsPages.Store(&handlers)
}

// serveNATSPage serves one of sharedPages. nats-server lets every web site read its pages, by CORS and
// JSONP. This monitor is on by default, so it allows neither.
func (m *Monitor) serveNATSPage(w http.ResponseWriter, r *http.Request) {
	handlers := m.natsPages.Load()
	if handlers == nil {
		http.Error(w, m.board.StartState(), http.StatusServiceUnavailable)
		return
	}
	r = r.Clone(r.Context())
	query := r.URL.Query()
	query.Del("callback")
	r.URL.RawQuery = query.Encode()
	response := record((*handlers)[r.URL.Path], r)
	response.header.Del("Access-Control-Allow-Origin")
	if response.code == http.StatusOK && !IsOperator(r) {
		var page any
		decoder := json.NewDecoder(bytes.NewReader(response.body))
		decoder.UseNumber() // a float would round the sequences
		if err := decoder.Decode(&page); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		keepPublic(page)
		response.body, _ = json.MarshalIndent(page, "", "  ") // it has just been JSON
	}
	response.writeTo(w)
}

// publicNATSFields are the texts, lists and objects of sharedPages that anybody may see. Exporters use the texts as labels.
// No object on this list has keys that a client chooses.
var publicNATSFields = strings.Fields(`
	server_id server_name version git_commit go host start now uptime config_load_time tls_cert_not_after
	cluster gateway leaf mqtt websocket jetstream http_req_stats ocsp_peer_cache
	slow_consumer_stats stale_connection_stats disk_io_wait_stats
	config stats limits api domain meta meta_cluster name id leader leader_since peer replicas snapshot
	account_details stream_detail consumer_detail direct_consumer_detail raft_group stream_raft_group consumer_raft_groups
	created ts state first_ts last_ts mirror sources external retention discard storage compression
	stream_name durable_name deliver_policy ack_policy replay_policy delivered ack_floor last_active`)

// keepPublic removes all from a decoded page but its numbers, its flags and publicNATSFields.
func keepPublic(value any) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			keepPublic(item)
		}
	case map[string]any:
		for key, field := range value {
			switch field.(type) {
			case json.Number, bool:
			default:
				if !slices.Contains(publicNATSFields, key) {
					delete(value, key)
				}
				keepPublic(field)
			}
		}
	}
}
