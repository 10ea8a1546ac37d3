package admin

import (
	"fmt"
	"strings"
	"time"

	"holdfast/internal/sitereport"
)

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
	Key      string    `json:"key"`
	Sequence uint64    `json:"sequence"` // of the message that holds the key
	Stored   time.Time `json:"stored"`   // the time of that message
	Waiting  uint64    `json:"waiting"`  // the messages behind it
}

func (s *KeyOrderStatus) describe(b *strings.Builder, now time.Time) {
	if len(s.Consumers) == 0 {
		return
	}
	fmt.Fprintf(b, "blocked keys: %d\n", s.BlockedKeys)
	for _, c := range s.Consumers { // clients choose these names
		fmt.Fprintf(b, "  consumer %q of stream %q, account %s: %d", c.Consumer, c.Stream, c.Account, c.BlockedKeys)
		if k := c.Oldest; c.BlockedKeys > 0 {
			fmt.Fprintf(b, "; the oldest is %.200q, with %d waiting behind message %d, stored %s ago",
				k.Key, k.Waiting, k.Sequence, sitereport.FormatAge(now.Sub(k.Stored)))
		}
		if c.Full {
			b.WriteString("; max_ack_pending is reached, so all other keys wait too: raise it if that lasts")
		}
		b.WriteByte('\n')
	}
}
