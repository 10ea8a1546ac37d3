// Package node runs one member of a cluster as part of a process. It connects the pure code in
// package member to the disk, the network and the clock, and runs the event loop.
//
// # The event loop
//
// The loop (loop.go) runs one turn at a time, and a turn owns the member and all state in it. Other
// goroutines put their input into the mailbox (mailbox.go):
//
//	NATS links ── client messages ──┐
//	mesh ──────── frames ───────────┤
//	writer ────── durable writes ───┼──► mailbox ──► loop ──► member
//	monitor, Stop ── calls ─────────┘
//
// In each turn the loop takes all mail, hands it to the member, lets the member settle, and
// flushes the links. On each tick it also publishes a Status and feeds systemd's watchdog. The
// loop does not wait for commits: the writer (writer.go) makes them, and groups queued writes into
// one transaction. The member reaches the writer and the mesh through environment.go. An
// idle node runs its ticks in batches, about five times a second (pace.go).
//
// The loop has a goroutine of its own. While turns are brief, the goroutine that brings a message,
// a frame or a finished write runs the turn instead, which saves a wake-up on each step of a publish.
//
// # The parts
//
// node.go starts and connects these packages. None of them knows Node.
//
//	internal/natsembed   the embedded NATS server, its routes, and the links to its accounts
//	internal/admin       the HTTP monitor: health, status, operator commands
//	internal/metrics     /metrics, from internal/activity (counters) and internal/inventory (streams)
//	internal/statuspage  the status page, from the same sources
//	internal/beacon      each member's version, role and lag
//	internal/lastbackup  the time of the last backup; upkeep.go adds it to the status, with uplinks and the like
//	internal/roster      the addresses of the other members, and the rotation of the secret
//	internal/host        systemd, memory limits, uptime, tuning of the Go runtime
//	internal/certs       the operator's certificate for connections between members
//
// # Use
//
// This package, config and offline are the packages for programs that embed Holdfast.
//
// Start returns a running Node. WaitServing waits until clients can use it at ClientURL.
// The caller ends it with Stop or Kill, and watches Done, because a
// node can also end by itself. If Err wraps ErrRefused, a restart does not help. The exported
// methods are safe for concurrent use.
package node
