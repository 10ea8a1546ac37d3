// Package mqtt holds the replicated state of the MQTT broker: sessions, their queues, wills, and the index of
// the retained messages.
//
//	Accounts ── Registry ─┬─ Session ─┬─ Subscription ── Group (of a shared subscription)
//	                      │           ├─ window ─┐           │
//	                      │           └─ waiting ┼─ message ─┴ waiting
//	                      └─ retained            │
//	                                      a stream's message
//
// The rule: a message that matches a subscription with QoS 1 or 2 stays in the session's queue until the client has
// acknowledged it, or it is counted as lost. Only the end of the session and the message's own expiry are no loss.
//
// A session is here if it outlasts its connection, or has a will or a shared subscription. Only one that outlasts its
// connection has its other subscriptions here. A command names the connection that it comes from, and has no effect on
// a session that another connection has taken over.
//
// A queue holds no bytes. It refers to a message of the account's queue stream, of its stream of retained messages, or of
// a user's stream. So repair, encryption and backups cover the payloads, and all sessions share one copy.
//
// From level 9 on, a message that has to wait is no delivery yet. It is one entry in the list of its filter, and each queue
// has a span of that list:
//
//	Session ── span ─┐
//	Session ── span ─┴─ list ── track (for each stream) ── block ── entry
//
// So a publish does not visit the absent sessions that share a filter (share.go). Messages that have been in
// a window, and the queues of level 8 (level8.go), stay private deliveries. A queue merges both kinds in the order of the
// log (span.go).
//
// From level 10 on, the retained messages of a new subscription wait as a cursor (replay.go), and are in the queue only once
// they enter the window. One entry does a bounded amount of work for such cursors, and for long queues that end (sweep.go).
//
// While a session has a connection, its oldest messages move into its window, where each gets a number. The packet ID
// follows from that number, so it is committed before any member can send it. Every member applies the same commands, and
// the one with the connection sends the window.
//
// A connect may ask for one copy of a message for each subscription identifier (identifiers.go). They count as one message (copies.go).
//
// A publish may ask that absent sessions keep it with QoS 0 too (qos0.go).
//
// The session of a bridge has further state, and some other rules (bridge*.go).
//
// No result depends on the order of a map, or on state that a checkpoint lacks.
package mqtt
