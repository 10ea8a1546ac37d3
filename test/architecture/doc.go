// Package architecture keeps the shape of the code: which package may import
// which, and what the pure packages must not touch. Its tests read the source
// of the whole module; nothing else uses it.
//
// Imports point one way: main → node → {machine, bus, jetstream, mesh,
// replication, wal} → protocol. A pure package has no clock, socket, file,
// goroutine, lock or global randomness: what it does follows from what it is
// handed, so a simulation of it is the real thing. The state machine also
// calls no third-party code that could decide its state (sealed.go).
package architecture
