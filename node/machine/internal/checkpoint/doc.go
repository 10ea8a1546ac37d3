// Package checkpoint defines the keys and values of the durable state, and collects the changes
// for the next checkpoint.
//
//	key:   | kind | incarnation (8 bytes) | page number (8 bytes, only for pages) |
//	value: | body | Version | CRC32C of key, body and Version |
//
// Each component encodes its own bodies and hands them to the Writer through an Object.
//
// A checkpoint is the state as of one entry, but encoding all changed pages takes longer than a
// publish may wait. The machine therefore captures it in steps, and applies entries in between.
// Small values, and values that only grow at their end, are encoded at the beginning. A component
// that is about to change a page that still waits for capture must encode that page first. Every
// page is then written as it was at the beginning, in whatever order.
package checkpoint
