// Package report responds to the monitoring requests of operators (VARZ, JSZ, HEALTHZ and others)
// on every node. It combines the embedded NATS server's data with the state of the machine.
//
// A [Service] owns the unfinished reports. It builds a large report in pieces, so that the report
// does not block the loop.
//
// The caller calls Start and Stop, passes on the messages that Wants accepts, and calls Flush after
// each round. All calls come from the front end's goroutine.
package report
