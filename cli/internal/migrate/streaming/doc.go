// Package streaming reads a running NATS Streaming server or cluster, with any kind of store, as the
// source of a migration. It presents each channel as the stream that package stanmap describes.
//
// The monitor lists channels, limits and durables (monitor.go). Temporary subscriptions read the
// messages (messages.go), and acknowledge only their own deliveries. The monitor merely counts the
// pending messages of a durable, so durables.go resumes the durable to see them, and closes it again.
// session.go speaks the protocol.
package streaming
