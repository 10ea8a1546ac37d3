package events

import (
	"time"

	"holdfast/internal/health"
)

// Event is something that happened at a member. Its fields are released in JSON.
type Event struct {
	// ID stays the same while the time or the count of the event changes. It is unique at its member.
	ID     string    `json:"id"`
	Time   time.Time `json:"time"`
	Member string    `json:"member"` // that has recorded it
	// Kind is one of the constants, or the kind of a problem.
	Kind string `json:"kind"`
	// Severity is "" unless a problem of the status begins or ends.
	Severity health.Severity `json:"severity,omitempty"`
	Ends     bool            `json:"ends,omitempty"`
	// Subject tells the problems of one kind apart. Members that see the same thing give it the same subject.
	Subject string `json:"subject,omitempty"`
	// Account is "" unless the event is about that account alone.
	Account string `json:"account,omitempty"`
	// Text follows the member's name in a line. It says no more than the status did, and may contain users' text.
	Text string `json:"text"`
	// Count is 0 unless the event has repeated itself. It is then the number of all occurrences, and Last is the newest.
	Count int       `json:"count,omitempty"`
	Last  time.Time `json:"last,omitzero"`
}

// List has the events of a site, the oldest first.
type List struct {
	Events []Event `json:"events"`
	// Missing names the members that have not responded, or whose release records no events.
	Missing []string `json:"missing,omitempty"`
	// Notes says why a member's events may be incomplete, for example because it keeps them only in RAM.
	Notes []string `json:"notes,omitempty"`
}
