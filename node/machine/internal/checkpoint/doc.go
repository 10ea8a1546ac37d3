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
//
// # Sizes
//
// format.go lists the kinds of keys. The store accepts values of up to 16 MiB. A larger value would stop every member,
// so no client must be able to cause one:
//
//	a page of subjects                    8 MiB     256 subjects of 32 KiB
//	a configuration                       8 MiB     larger ones are refused
//	the state of a stream or consumer     4 MiB     it continues in further pages
//	a page of message IDs                 1.1 MiB   a new page starts at 1 MiB, and a header has at most 64 KiB
//	blocks, sizes, schedules and limits   0.1 MiB   they have a fixed number of rows
package checkpoint
