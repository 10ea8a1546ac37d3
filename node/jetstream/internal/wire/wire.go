package wire

import (
	"cmp"
	"math/rand/v2"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// Prefixes of the subjects that belong to JetStream itself.
const (
	APIPrefix      = "$JS.API."
	AckPrefix      = "$JS.ACK."
	FlowPrefix     = "$JS.FC."
	NextPrefix     = APIPrefix + "CONSUMER.MSG.NEXT."
	DirectPrefix   = APIPrefix + "DIRECT.GET."
	SnapshotPrefix = "$JS.SNAPSHOT."
)

// RefusedPrefix is where, in the system account, the NATS server sends the API requests of accounts
// without JetStream.
const RefusedPrefix = "$JS.REFUSED.API."

// DirectGroup is the queue group of the subscriptions for direct reads, which every node has.
// nats-server uses the same group, so a stream and its mirrors elsewhere share the requests. The
// leader subscribes to the whole API in this group too, so that it never gets a direct read twice. The
// NATS server lets no client join the group.
const DirectGroup = "_sys_"

// MinMessageCost is how many bytes a message counts at least in a bound on the work done at once.
// Sending takes time, however small the message is.
const MinMessageCost = 256

// IdentifierSize is the length of an identifier of the NATS server.
const IdentifierSize = 22

// digits are those of random names and of hashes.
const digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

// RandomName draws a name of size letters and digits.
func RandomName(random *rand.Rand, size int) string {
	name := make([]byte, size)
	for i := range name {
		name[i] = digits[random.IntN(len(digits))]
	}
	return string(name)
}

// AccountName returns the NATS server's name for an account of the machine.
func AccountName(name string) string { return cmp.Or(name, server.DEFAULT_GLOBAL_ACCOUNT) }

// MachineAccount returns the machine's name for an account of the NATS server.
func MachineAccount(name string) string {
	if name == server.DEFAULT_GLOBAL_ACCOUNT {
		return machine.DefaultAccount
	}
	return name
}

// MapSubject applies a transform to a subject. It returns false if the transform is nil, if the subject
// does not match, or if the result is empty or too long to be stored.
func MapSubject(t server.SubjectTransformer, subject string) (string, bool) {
	if t == nil {
		return "", false
	}
	to, err := t.Match(subject)
	return to, err == nil && to != "" && len(to) <= machine.MaxSubject
}

func ResponseOf(kind string) server.ApiResponse { return server.ApiResponse{Type: kind} }

func SourceDurably(config *server.ConsumerConfig) {
	config.Direct = false
	config.Durable, config.AckPolicy = config.Name, server.AckFlowControl
	config.AckWait, config.MaxDeliver, config.InactiveThreshold = 0, 0, 0
}

// KeepStart copies the start position of an existing consumer into config, because it cannot be
// changed.
func KeepStart(s *machine.Stream, config *server.ConsumerConfig) {
	if existing := s.Consumer(config.Name); existing != nil {
		old := existing.Config()
		config.DeliverPolicy, config.OptStartSeq, config.OptStartTime = old.DeliverPolicy, old.OptStartSeq, old.OptStartTime
	}
}

// NewTransform returns the transform of two patterns, or nil if they make none.
func NewTransform(source, destination string) server.SubjectTransformer {
	if made, err := server.NewSubjectTransform(source, destination); err == nil && made != nil {
		return made
	}
	return nil
}
