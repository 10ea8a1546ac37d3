// Package handoff changes the leader on purpose without losing or reordering a client's messages.
// A leader hands off when its process stops, when a client asks it to step down, and when its disk
// or its routes hold the cluster back.
//
// The old leader takes three steps. Package bus explains why their order loses no message.
//
//  1. Transferring: it asks another voter to lead. Its front ends hold the messages that arrive.
//  2. Yielding: the new leader serves, and the NATS servers switch over to it. The front ends
//     forward the held messages and all that still arrive.
//  3. Departed: the front ends have unsubscribed, and forward the last messages in flight.
//
// Each NATS server switches at a different moment. Its earlier messages reach the new leader in
// forwarded frames. Its later messages come directly, and may overtake them. So the new leader holds
// the direct messages until the old leader has forwarded everything.
//
// A session has one [Coordinator], which plays both parts. The session ticks it, passes it frames and
// links, and calls BeganServing and TermPassed.
package handoff
