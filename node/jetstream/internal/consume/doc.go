// Package consume serves consumers: pull requests, push deliveries, flow control and acks.
//
// A [Set] owns the leader's volatile state of each consumer: its waiting requests, its subscriber,
// its deadline and its collected acks. It decides when to propose a Deliver command. The machine
// chooses the messages when it applies the command, and the Set then sends them. It sends most first
// deliveries to workers before that (early.go), also into the places of uncommitted acks (places.go).
// A delivery and an ack allocate nothing. A large pull is served as fast as its client reads (windows.go).
//
// A consumer whose source or mirror is behind a leaf connection shares the window of that line (outbound.go).
// It has its own rules for heartbeats (outbound_beat.go), and for messages that cannot cross (outbound_limit.go).
//
// A second Set on every node serves the consumers that live outside the log (local.go).
//
// While the node leads, the caller reports each stream with OpenStream before its consumers, and
// each consumer with Open, Update and Close. It passes on pull requests, acks and flow control
// responses. It calls Flush after each round, Tick and ResumeStalled with each tick, and
// BeforeClose before every batch closes. It calls Reset when the node starts or stops leading. All
// calls come from the front end's goroutine.
package consume
