// Package nanos does arithmetic on timestamps without overflow. A timestamp counts nanoseconds
// since 1970. The package has no state and reads no clock.
package nanos

import (
	"math"
	"time"
)

// Max is the highest timestamp that an entry may have. It lies in the year 2223.
const Max = 8_000_000_000_000_000_000

// MaxSpan is the longest duration that Span returns, about 73 years.
const MaxSpan = 1 << 61

// Span clamps a duration to the range from 0 to MaxSpan.
func Span(d time.Duration) int64 { return int64(min(max(d, 0), MaxSpan)) }

// Add returns timestamp + wait. On overflow it returns math.MaxInt64, which is after all timestamps.
func Add(timestamp, wait int64) int64 {
	if sum := timestamp + wait; wait <= 0 || sum >= timestamp {
		return sum
	}
	return math.MaxInt64
}
