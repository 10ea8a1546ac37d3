package servers

import "time"

// Shortest returns the least real time in which a duration passes for a node. The log's clock runs up to a
// twentieth faster while it follows the members' clocks.
func Shortest(d time.Duration) time.Duration { return d * 20 / 21 }
