// Package monitor is a node's HTTP server for operators. Package monitorclient is its client.
//
//	GET /healthz, /status             anybody who reaches monitor.listen (monitor.go)
//	GET /varz, /jsz                   the same (natspages.go)
//	GET, POST /found, /discard, ...   root and the node's own account, on this machine (operator.go)
//	GET /definitions, /debug/pprof/   the same accounts (access.go has the check)
//
// Only those accounts see user names, client IDs, topics, the addresses of other machines, and the texts that may have any
// of these. Others get what a list allows: [nodestatus.Public], events.List.Public, and that of natspages.go. The lists have the names
// that the metrics have as labels, such as those of members, accounts, streams and consumers.
//
// The packages below this one add their routes through Options.Routes: metrics, statuspage and stanz.
//
// Health and status read only the node's [nodestatus.Board], so they respond even while the event loop
// is blocked. Operator commands reach the node through the Operator interface.
//
// The embedded NATS server can have a monitor of its own. ServeJetStreamPages replaces the pages
// of that monitor that describe JetStream (natsmonitor.go).
//
// Handlers run on the goroutines of the HTTP server. The caller's Operator and ReportFunc must
// therefore be safe for concurrent use.
package monitor
