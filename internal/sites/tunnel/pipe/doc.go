// Package pipe carries two streams of bytes, one in each direction, over messages that may be lost.
//
// It keeps one rule: each [End] reads a prefix of what the other wrote, and an end without an error has read all of
// it, and knows that the other has too.
//
// Each frame has the position of its first byte (frame.go). A receiver that finds a gap ends the pipe, because the
// messages cross TCP connections, which lose something only when they break. So a sender keeps no copy. An end that has
// nothing to say still sends a frame every two seconds. That shows the loss of a last chunk, and that the end lives.
//
// Two windows bound what is in flight. The receiver's is [Window], and limits its memory. The other follows the
// rate of the line (pace.go).
//
// The package is pure. Times are nanoseconds since any moment.
package pipe
