// Package respond sends the status messages that several components share. A [Responder] owns only
// a buffer.
package respond
