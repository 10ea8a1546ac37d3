// Package msgttl parses the time to live of a single message (header Nats-TTL, ADR-43). It has no
// state.
//
// A TTL counts whole seconds from the message's timestamp. It is encoded as a uint32: 0 for no TTL,
// Never, or the seconds plus Never.
package msgttl

import (
	"bytes"
	"math"
	"strings"
	"time"

	"holdfast/node/machine/internal/nanos"
	"holdfast/node/machine/internal/pubheader"
)

// Never is the TTL of a message that does not expire, not even by MaxAge.
const Never = 1

// maxTTLSeconds is the longest TTL that the encoding holds, 136 years.
const maxTTLSeconds = math.MaxUint32 - Never

// Valid reports in ok whether a header value is well formed: "never", a duration of at least one
// second, or a number of seconds. Zero reports that the value is 0, which means no TTL.
func Valid(value []byte) (zero, ok bool) {
	text := string(value)
	if strings.EqualFold(text, "never") {
		return false, true
	}
	if d, err := time.ParseDuration(text); err == nil {
		return false, d >= time.Second
	}
	n := pubheader.ParseSequence(value)
	return n == 0, n <= math.MaxInt64
}

// Parse encodes a header value that Valid accepts.
func Parse(value []byte) uint32 {
	if len(value) == 0 {
		return 0
	}
	if bytes.EqualFold(value, []byte("never")) {
		return Never
	}
	var seconds uint64
	if d, err := time.ParseDuration(string(value)); err == nil {
		seconds = uint64(d / time.Second)
	} else {
		seconds = pubheader.ParseSequence(value)
	}
	if seconds == 0 {
		return 0
	}
	return uint32(min(seconds, maxTTLSeconds)) + Never
}

// Seconds returns the seconds of a header value. It returns -1 for "never", and 0 for a value that
// is empty, zero or malformed.
func Seconds(value []byte) int64 {
	if _, ok := Valid(value); !ok {
		return 0
	}
	switch ttl := Parse(value); ttl {
	case 0:
		return 0
	case Never:
		return -1
	default:
		return int64(ttl - Never)
	}
}

// End returns the time at which a message expires. Its TTL must be above Never.
func End(timestamp int64, ttl uint32) int64 {
	return nanos.Add(timestamp, int64(ttl-Never)*int64(time.Second))
}
