// Package frontend is the seam between a member and the protocols that clients speak.
package frontend

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// Message is one NATS message, as it comes from the bus. The slices may alias
// memory that the bus uses again; the door copies what it keeps. Header is a
// whole NATS header block ("NATS/1.0\r\n…\r\n\r\n") or empty.
type Message struct {
	Subject, Reply, Header, Payload []byte
}

// Node is what the door needs of the node that it belongs to.
type Node interface {
	// Propose hands one batch to the replicated log and keeps data. The
	// result comes with [Door.Applied] under the returned index, or never
	// when leadership is lost.
	Propose(data []byte) (index uint64, err error)
	// Barrier asks for proof that nothing acknowledged before the call is missing
	// here: that this node still leads, or, when it does not, from the leader.
	// [Door.Barriered] answers with the same context once all that was applied.
	Barrier(context uint64)
	// Read appends the bytes of a stored message to dst; they are what
	// machine.DecodeMessage reads.
	Read(dst []byte, at machine.Location) ([]byte, error)
	// Background does work beside the goroutine that calls the door, and then calls done on
	// that, or never if the node has ended by then.
	Background(work, done func())
	// Now is the time of the log in nanoseconds since 1970. While this node leads
	// it does not go back, passes at about the rate at which time does, and is not
	// less than the machine's Stamp was when it began to lead.
	Now() int64
	// Cluster describes leader and replicas for info responses; nil for none.
	// The door does not change it.
	Cluster() *server.ClusterInfo
	// StepDown asks for the leadership to be given to another member: to the named
	// one, or to whoever is prepared best. It happens after the present call.
	StepDown(to string)
	// Forward hands messages to the node that leads now, and returns how many it took:
	// none if nobody leads. They are copies that the node may keep.
	Forward(messages []Message) (taken int)
}
