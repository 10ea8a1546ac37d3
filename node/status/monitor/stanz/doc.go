// Package stanz serves the monitoring pages of NATS Streaming below /streaming/: serverz, storez,
// clientsz and channelsz, with the JSON fields of nats-streaming-server.
//
// Only an operator sees client IDs and inboxes. Others get aliases, because an exporter tells subscriptions apart by them.
//
// Every node serves them from its own copy of the replicated state. A page is collected on the
// goroutine that owns that state, and encoded on the goroutine of the request.
package stanz
