// Package workmeter counts and times the work of a node, for the metrics and the status page.
//
// A [Meter] holds the totals since the process started. The event loop reports to it once for each
// log entry, not for each message, and the disk writer once for each commit. A [History] keeps one
// point for each of the last seconds, and one for each minute of the last day.
//
// The package has no goroutine and no timer, so it never wakes an idle node.
package workmeter
