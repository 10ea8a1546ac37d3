package header

import "bytes"

// Ack is the field in which a publish names the reply subject of a job, to acknowledge that job in the same step.
const Ack = "Holdfast-Ack"

// These values take the place of that subject when the message enters the cluster. Neither is the subject of an ack.
const (
	AckForbidden = "forbidden" // the sender may not publish to the subject
	AckUnchecked = "unchecked" // the rights of the sender are not known
)

// HasAck reports whether a block has the field Ack. The search for the word is faster than that for the field.
func HasAck(block []byte) bool {
	return len(block) > len(Ack) && bytes.Contains(block, []byte(Ack)) && Index(block, Ack) >= 0
}
