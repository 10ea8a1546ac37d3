package transport

import (
	"cmp"
	"fmt"

	"holdfast/internal/host/printable"
	"holdfast/protocol"
)

// Reason says why a process was refused.
type Reason byte

const (
	ReasonVersion   Reason = 1  // another version of the mesh protocol, or a release below the required level
	ReasonMalformed Reason = 2  // a hello that cannot be read
	ReasonCluster   Reason = 3  // another cluster
	ReasonUnknown   Reason = 4  // a name that is not among the members
	ReasonAddress   Reason = 5  // the dialler wanted another member: an address in its list is wrong
	ReasonMembers   Reason = 6  // a different member list; only the first release sends it
	ReasonIdentity  Reason = 7  // the certificate is for another name
	ReasonDuplicate Reason = 8  // another live process has the name
	ReasonRegressed Reason = 9  // the store was seen with a higher boot counter, or with the same one by another process
	ReasonDistrust  Reason = 10 // another secret or authority; never sent, as nothing gets through
)

var reasonNames = map[Reason]string{
	ReasonVersion: "protocol version", ReasonMalformed: "malformed hello", ReasonCluster: "other cluster",
	ReasonUnknown: "unknown member", ReasonAddress: "wrong address", ReasonMembers: "different member list",
	ReasonIdentity: "certificate for another name", ReasonDuplicate: "duplicate name",
	ReasonRegressed: "rolled-back store", ReasonDistrust: "authentication failed",
}

// String names the reason.
func (r Reason) String() string { return cmp.Or(reasonNames[r], fmt.Sprintf("reason(%d)", byte(r))) }

// RefusedError reports that one process refused another one's hello.
type RefusedError struct {
	By     string // the member that refused
	Member string // the member that was refused
	Reason Reason
	Detail string // one sentence with names and numbers, and what to do
	// Peer is the member that this process is not linked with for this reason, "" if none. A
	// process in that member's place may have another name.
	Peer string
	// Status is the Presence.Status of a process that this one refused for ReasonUnknown, if it
	// proved that it belongs to the cluster; "" otherwise.
	Status string
}

// Error tells the whole refusal in one line.
func (e *RefusedError) Error() string {
	return fmt.Sprintf("%s refused %s (%s): %s", e.By, e.Member, e.Reason, e.Detail)
}

// appendRefusal appends the body of a refusal. Who is refused knows its name.
func appendRefusal(dst []byte, e *RefusedError) []byte {
	dst = append(dst, byte(e.Reason))
	dst = protocol.AppendText(dst, e.By)
	return append(dst, e.Detail[:min(len(e.Detail), maxDetailBytes)]...)
}

// decodeRefusal reads the body of a refusal of member. The text is meant for a
// log: what is not printable in it is replaced.
func decodeRefusal(body []byte, member string) (*RefusedError, error) {
	r := protocol.Reader{Rest: body}
	e := &RefusedError{Member: member, Reason: Reason(r.Byte()), By: printable.Line(r.Text(protocol.MaxNameBytes), maxPeerTextBytes)}
	if len(r.Rest) > maxDetailBytes {
		r.Fail()
	}
	e.Detail = printable.Line(string(r.Bytes(uint64(len(r.Rest)))), maxPeerTextBytes)
	return e, r.Done("refusal")
}

// maxPeerTextBytes bounds a text that another process can put into the log.
const maxPeerTextBytes = 4096
