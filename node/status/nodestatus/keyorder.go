package nodestatus

import "time"

// KeyOrderStatus sums up the consumers with order per key. A key is blocked while one message holds it and
// others wait behind that message.
type KeyOrderStatus struct {
	BlockedKeys int `json:"blocked_keys"`
	// Consumers has up to five consumers: those that are Full, and then those with the oldest blocked keys.
	Consumers []BlockedKeysStatus `json:"consumers,omitempty"`
}

// BlockedKeysStatus describes one consumer with order per key.
type BlockedKeysStatus struct {
	Account     string `json:"account"`
	Stream      string `json:"stream"`
	Consumer    string `json:"consumer"`
	BlockedKeys int    `json:"blocked_keys"`
	// Full says that undelivered messages exist, and that max_ack_pending keys are in flight.
	Full   bool            `json:"full,omitempty"`
	Oldest OldestKeyStatus `json:"oldest,omitzero"`
}

// OldestKeyStatus is the blocked key that the oldest message holds.
type OldestKeyStatus struct {
	// Key is always "". A key is a part of a subject, and a Status goes into bug reports.
	Key      string    `json:"key"`
	Sequence uint64    `json:"sequence"` // of the message that holds the key
	Stored   time.Time `json:"stored"`   // the time of that message
	Waiting  uint64    `json:"waiting"`  // the messages behind it
}
