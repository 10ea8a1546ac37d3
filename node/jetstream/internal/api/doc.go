// Package api serves the requests to $JS.API, including those of the system account. Pull requests
// and direct reads go to packages consume and direct instead. dispatch.go has the routing table.
//
// A [Service] owns the requests that wait for a barrier or for an earlier change, the unfinished
// purges, and the request counters. A read waits for a barrier. A change is proposed at once, and
// is refused only after a barrier. Requests for consumers that live outside the log go on to package readers.
//
// While the node leads, the caller passes it requests with Handle, calls Flush after each round and
// ResumePurges with each tick. It reports each barrier with Barriered, and each deleted stream with
// CloseStream. It calls Reset when the node starts or stops leading.
// All calls come from the front end's goroutine.
package api
