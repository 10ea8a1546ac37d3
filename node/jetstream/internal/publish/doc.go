// Package publish takes the messages for streams into the log, and responds to their publishers. It
// handles plain publishes, atomic batches for one stream or for an atomic group, fast-ingest batches,
// increments of counters, schedules, delete markers and republishing. The machine decides whether a
// message is stored: it checks limits and expectations, and removes duplicates.
//
// A [Publisher] owns the subscriptions of the streams, the open batches of publishers, and the
// timers of schedules and markers. A plain publish and its PubAck allocate nothing.
//
// While the node leads, the caller reports each stream with OpenStream, UpdateStream and
// CloseStream, passes messages to Publish, and calls Tick. It calls Reset when the node starts or
// stops leading. All calls come from the front end's goroutine.
package publish
