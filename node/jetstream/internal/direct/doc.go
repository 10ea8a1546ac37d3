// Package direct serves direct reads ($JS.API.DIRECT.GET) on every node. Each read waits for a
// barrier, so a follower serves it only after it has applied every entry that was acknowledged
// before. While the bus is backed up, reads wait in their order and hold no payload. A read that finds
// the queue full, or waits for [ReadTimeout], is told to try again.
//
// A [Service] owns the subscriptions for direct reads, the waiting reads, and the unfinished
// responses of several messages.
//
// The caller calls Open, Leave and Close as the node finds and loses its leader. It passes on reads
// with Handle, barriers with Barriered, and the events of every applied entry with Observe. It
// calls Flush after each round, and Tick. All calls come from the front end's goroutine.
package direct
