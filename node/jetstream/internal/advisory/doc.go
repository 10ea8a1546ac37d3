// Package advisory publishes JetStream's advisories and metrics ($JS.EVENT). An [Advisor] builds an
// advisory only if a subscriber or a stream wants it. The advisories of the machine's events reach a
// stream through package outbox; see notice.go.
//
// Any other advisory draws an identifier from the front end's random source, so the order of calls
// matters for a reproducible simulation. All calls come from the front end's goroutine.
package advisory
