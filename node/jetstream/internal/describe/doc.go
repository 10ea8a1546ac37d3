// Package describe builds the descriptions of streams and consumers for info responses and reports.
// A [Describer] combines the machine's state with the leader's state of consumers and sources, and
// keeps no state of its own.
package describe
