// Package line paces the consumers that copy streams to another cluster over one leaf node connection.
//
// The NATS server queues whatever it gets, in one queue for each connection. On a slow line, requests,
// heartbeats and pings wait behind that queue. So all consumers of a line share one window, which keeps
// the line busy and its queue about two seconds long (window.go). They take turns by bytes (line.go).
//
// Each consumer has a [Sender]. It asks for a Grant, Reserves what it will send, and reports each message as
// Sent. Between messages it sends marks, which are flow control requests, and reports their responses with
// Confirm. A line keeps the order, so a response also shows that the earlier bytes of other senders have
// left the line. A receiver that does not respond therefore stops only its own sender.
//
// The package is pure. Times are nanoseconds, sizes are bytes, and rates are bytes per second.
package line

import "time"

const (
	// SlowestRate is the rate of the slowest line that all timeouts allow for: 64 kbit/s.
	SlowestRate = 8000
	// LongestCrossing is how long one message may occupy a line. 1 MiB takes 131 s at SlowestRate.
	LongestCrossing = 150 * time.Second

	second = int64(time.Second)
)
