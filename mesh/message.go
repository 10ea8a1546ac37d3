package mesh

import (
	"cmp"

	"holdfast/protocol"
)

// Type says what a message is for.
type Type uint8

const (
	// TypeStatus announces the sender's status and role. Sent on connection, on
	// change and every RetryTicks.
	TypeStatus Type = 1
	// TypeAsk asks for the receiver's status; TypeAnswer repeats its Nonce.
	TypeAsk    Type = 2
	TypeAnswer Type = 3
	// TypeOffer: a leader tells a member that does not hold its lineage, or is
	// frozen in it, or lags behind its log, that a copy can be had from it.
	TypeOffer Type = 4
	// TypeConfirm and TypeGrant are the founder's two questions (rule P5, steps
	// 1 and 3); the receiver answers with TypeConfirmed, TypeGranted or
	// TypeRefused.
	TypeConfirm   Type = 5
	TypeConfirmed Type = 6
	TypeGrant     Type = 7
	TypeGranted   Type = 8
	TypeRefused   Type = 9
)

var typeNames = map[Type]string{
	TypeStatus: "status", TypeAsk: "ask", TypeAnswer: "answer", TypeOffer: "offer", TypeConfirm: "confirm",
	TypeConfirmed: "confirmed", TypeGrant: "grant", TypeGranted: "granted", TypeRefused: "refused",
}

// String prints the type's name.
func (t Type) String() string { return cmp.Or(typeNames[t], "unknown") }

// Message goes from one member's core to another's.
type Message struct {
	Type Type
	// Status is the sender's, in every message.
	Status Status
	// Archive and Record are the sender's while its store is blank, in every message (rule P13).
	Archive Archive
	Record  Record
	// Role is the sender's, in TypeStatus and TypeOffer.
	Role Role
	// Heard is what the sender remembers of the receiver's store, in TypeStatus.
	Heard Trace
	// Successor, in TypeStatus: the sender's lineage went on from the receiver's. Nil: it did not.
	Successor *Successor
	// Outsiders, in TypeStatus, are the names outside the sender's list that a founding must wait for
	// (rule P10). Listening: the sender still gives outsiders time to connect.
	Outsiders []string
	Listening bool
	// Nonce of TypeAsk and TypeAnswer.
	Nonce uint64
	// Attempt of the founding messages.
	Attempt protocol.Attempt
	// Pinned is the receiver's status as the sender knows it, in TypeConfirm,
	// TypeGrant and TypeOffer.
	Pinned Status
	// Contained: the sender's log contains the whole log that Pinned tells of.
	Contained bool
	// Foundings of the sender's log, oldest first, in TypeConfirm, TypeGrant
	// and TypeOffer.
	Foundings []protocol.Founding
	// Pins is the founder's whole picture, in TypeConfirm: the statuses that it
	// pinned of the other members. Empty when members are named absent.
	Pins []Status
	// Unbidden: state was lost and no operator ordered the founding, in TypeConfirm
	// and TypeGrant.
	Unbidden bool
	// CatchUp: the offer is for a voter or learner of the sender's lineage whose
	// next entry the sender no longer keeps.
	CatchUp bool
	// Refusal of TypeRefused, with a sentence for the log.
	Refusal Refusal
	Reason  string
}

// Envelope is a message with its receiver.
type Envelope struct {
	To      string
	Message Message
}

// Role is the volatile part of what a member tells: nothing durable follows
// from it.
type Role struct {
	// Leading: the sender leads its lineage, has committed an entry of its own
	// term and is in contact with a quorum.
	Leading bool
	// Leader is the member that the sender follows, itself when Leading, or "".
	Leader string
	State  State
	// Reason and Remedy are for people: why the member is in State and what
	// would let it go on.
	Reason, Remedy string
	// Copied and Total count the bytes of a copy that is being staged.
	Copied, Total uint64
}

// Refusal says why a member did not confirm or grant.
type Refusal uint8

const (
	// RefusedBusy: a write is in flight that changes the status; ask again.
	RefusedBusy Refusal = 1
	// RefusedChanged: the status is not the pinned one any more.
	RefusedChanged Refusal = 2
	// RefusedPromised: the member promised this epoch or a higher one.
	RefusedPromised Refusal = 3
	// RefusedLeading: the member leads and is in contact with its quorum.
	RefusedLeading Refusal = 4
	// RefusedLeave: the member may not leave its lineage for the founder's log.
	RefusedLeave Refusal = 5
	// RefusedStale: the member has seen a later status of another member than
	// the founder pinned.
	RefusedStale Refusal = 6
	// RefusedUnbidden: state was lost, and the member waits for an operator.
	RefusedUnbidden Refusal = 7
)

var refusalNames = map[Refusal]string{
	RefusedBusy: "busy", RefusedChanged: "changed", RefusedPromised: "promised", RefusedLeading: "leading", RefusedLeave: "may-not-leave",
	RefusedStale: "stale", RefusedUnbidden: "unbidden",
}

// String prints the refusal's name.
func (r Refusal) String() string { return cmp.Or(refusalNames[r], "unknown") }
