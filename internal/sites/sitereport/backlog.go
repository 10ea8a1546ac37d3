package sitereport

import "time"

// Backlog is what connected hubs and leaf nodes have yet to copy from a cluster.
type Backlog struct {
	Messages int64 `json:"messages"` // not sent yet
	Bytes    int64 `json:"bytes"`    // estimated, with those in flight
	// Seconds is how long the bytes take at the present rate, or 0 if that is unknown.
	Seconds int64 `json:"seconds,omitempty"`
}

// Text returns the size and the time for people.
func (b Backlog) Text() string {
	if b.Seconds == 0 {
		return FormatBytes(b.Bytes)
	}
	return FormatBytes(b.Bytes) + ", " + FormatAge(time.Duration(min(b.Seconds, maxSeconds))*time.Second) + " left"
}
