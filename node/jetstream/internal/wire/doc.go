// Package wire holds the formats of JetStream on the wire: subjects, status messages, headers and
// the subjects of acks. It also defines the [Bus] that carries them. It has no state.
package wire
