package wire

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/machine"
)

// The headers with which two Holdfast clusters continue a copy after either of them has lost state.
const (
	// NextSequence is the first sequence that the receiver lacks, under the identity that the request names. It
	// is in a request to reset a consumer. A request to create one has it only if the receiver starts over.
	NextSequence = "Holdfast-Next-Sequence"
	// LastCopied is a pair in a request: the sequence of the receiver's last message, and its date at the origin
	// in nanoseconds since 1970. The sequence is 0 if there is no message, and the date if it is unknown.
	LastCopied = "Holdfast-Last-Copied"
	// FirstContact is in the request of a receiver that has reached the origin before, and has copied nothing yet. It has
	// the first sequence that the receiver wanted then, and the origin's identity at that time.
	FirstContact = "Holdfast-First-Contact"
	// CopiedAhead is in the request of an edited source. Up to that sequence, it has some messages beyond its position.
	CopiedAhead = "Holdfast-Copied-Ahead"
	// SharedSequence is in the response to a request that names a former identity. It is the last sequence
	// that stands for the same message under both identities.
	SharedSequence = "Holdfast-Shared-Sequence"
	// Missing is a pair in a response: the first and the last sequence that the receiver lacks and the origin
	// has removed. If there is no such message, only a request with one of the last three headers gets it, with 0 twice.
	Missing = "Holdfast-Missing"
	// Reached is in the response to an invited site. It is the highest sequence that the site has ever acknowledged.
	// Release 1.1 does not send it.
	Reached = "Holdfast-Reached"
	// ReachedAtMost repeats that sequence if no later message can have reached the site under a former identity either.
	ReachedAtMost = "Holdfast-Reached-At-Most"
)

// The headers about the start of a new source.
const (
	// ImpliedStart is in a request whose start time is only that of the receiver's last message. No user has asked for it.
	ImpliedStart = "Holdfast-Implied-Start"
	// Skipped is in the response to such a request. It counts the origin's messages for the receiver before the consumer's start.
	Skipped = "Holdfast-Skipped"
)

// Unguarded is a pair in a response or a heartbeat: the result of machine.Stream.Unguarded. With it, the origin vouches for
// the sender and the time in all other messages. An origin below level 12 does not send it, and so vouches for nothing.
const Unguarded = "Holdfast-Unguarded"

// AppendUnguarded appends that line.
func AppendUnguarded(header []byte, s *machine.Stream) []byte {
	first, last := s.Unguarded()
	return AppendPairLine(header, Unguarded, first, last)
}

// MaxIdentity bounds the length of an identity, in bytes. The usual length is 8 or 17.
const MaxIdentity = 64

// IdentityIn returns the identity in the header of an origin's response, or "" if that is none. A source writes it
// into the header of each message.
func IdentityIn(header []byte) string {
	identity := natsheader.Value(header, server.JSStreamIdentity)
	if len(identity) > MaxIdentity || !natsheader.IsToken(identity) {
		return ""
	}
	return string(identity)
}

// BranchSeparator stands between an identity and the branch that an origin has added for one receiver.
const BranchSeparator = "."

// TrunkOf returns an identity without its branch.
func TrunkOf(identity string) string {
	trunk, _, _ := strings.Cut(identity, BranchSeparator)
	return trunk
}

// AppendPairLine appends a header line with two numbers.
func AppendPairLine(header []byte, key string, first, second uint64) []byte {
	return fmt.Appendf(header, "%s: %d %d%s", key, first, second, CRLF)
}

// ParsePair reads the value of such a line.
func ParsePair(value []byte) (first, second uint64, ok bool) {
	left, right, _ := bytes.Cut(value, []byte{' '})
	first, hasFirst := ParseNumber(left)
	second, hasSecond := ParseNumber(right)
	if !hasFirst || !hasSecond {
		return 0, 0, false
	}
	return first, second, true
}
