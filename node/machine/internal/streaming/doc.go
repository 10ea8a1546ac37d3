// Package streaming holds the replicated state of NATS Streaming for one account: clients, channels
// and subscriptions. Clients of that protocol never register or subscribe again, so all of it must
// outlive a leader.
//
//	Registry ─┬─ Client ───────────────┐
//	          └─ Channel ── Group ── Subscription
//	                │
//	          a stream's messages
//
// A [Group] has a position in its channel, and the messages that wait for an ack. A queue group has
// any number of subscriptions, every other group has one, and a closed durable has none.
//
// The messages of a channel belong to a stream, which this package reaches through [Streams]. The
// caller calls [Registry.Unbind] when one is deleted.
//
// Every object has a serial: one more than the time of the command that created it. Serials ascend
// and are unique among the objects of a kind. Unlike log positions, they do not repeat in a cluster
// that has lost its log, where an old client could otherwise acknowledge the messages of a new one.
//
// Each method that changes the state takes a [Clock], and returns a [Refusal] if it can fail.
package streaming
