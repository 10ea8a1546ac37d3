// Package admin is a node's HTTP interface for operators, and the client for it.
//
//	GET /healthz, /status             anybody who reaches monitor.listen (monitor.go)
//	GET /varz, /jsz                   the same (natspages.go)
//	GET, POST /found, /discard        root and the node's own account, on this machine (operator.go)
//	GET /debug/pprof/                 the same accounts (access.go has the check)
//
// Other packages add their routes, such as /metrics and the status page, through Options.Routes.
//
// The node publishes its Status on a Board. Health and status read only the Board, so
// they respond even while the event loop is blocked. Operator commands reach the node through
// the Operator interface.
//
// The embedded NATS server can have a monitor of its own. ServeJetStreamPages replaces the pages
// of that monitor that describe JetStream (natsmonitor.go).
//
// Handlers run on the goroutines of the HTTP server. The caller's Operator and ReportFunc must
// therefore be safe for concurrent use.
package admin
