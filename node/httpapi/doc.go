// Package httpapi serves the HTTP API, and the files of the console that uses it. docs/develop/http.md lists the routes.
//
// Each request acts as an ordinary NATS client with its caller's name and password (package logins). Reads get single
// messages, so looking changes no consumer and writes nothing to the log. Every list has pages.
//
// A range of time, a spreadsheet and a plot need too many messages for that. They are read from this node's store, and
// the NATS server checks the caller's permission for each slice (scan.go). A page of messages takes all but its first
// from that store too, if the store is current (replica.go).
//
// A few facts have no request in JetStream: findings, blocked keys, and the names that a user may read but not list.
// They come from this node's own state (local.go). Each is shown only after the NATS server has let the caller read
// the info of the stream or consumer that it is about. The overview (overview.go) and the actions at a stuck consumer
// (unstick.go, pause.go) are only for administrators.
//
// Clients and MQTT topics have no request either. A user sees its own clients and an administrator all (clients.go). Topics
// follow the subscribe permissions in the configuration (topics.go).
//
// The package owns only the bounds on the requests in flight, which users share fairly (bounds.go). It is safe for
// concurrent use.
package httpapi
