package bus

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/nats/natsprivate"
	"holdfast/node/serving/rights"
)

// The header Holdfast-Ack makes a publish acknowledge a job. The link passes its value on only if the message has a label
// from this server's inspector. No client can set a label, so a message that has come by an unforeseen path acknowledges nothing.
//
// A stream of another account or cluster may get the same message, without the label. So the inspector overwrites the start of
// a checked value with a mark, which travels with every copy. The mark grants nothing: it only keeps a stream from refusing a copy.

// One of these labels stands among the queue groups of such a message. A restricted user's name follows the first.
const (
	mayAckLabel    = "may-ack:"
	mayNotAckLabel = "may-not-ack:"
)

// markedLabel stands beside mayAckLabel if the mark has replaced ackPrefix. Without it, a client could send a mark of its own to
// hide the subject from its permissions.
const markedLabel = "marked-ack:"

// markPrefix begins every mark.
const markPrefix = "~"

// jobMark returns the mark of the account and cluster that have this group. It is as long as ackPrefix.
func jobMark(group string) string {
	sum := sha256.Sum256([]byte(group))
	return (markPrefix + hex.EncodeToString(sum[:4]))[:len(ackPrefix)]
}

// JobSender describes the client that has sent a message with the header Holdfast-Ack.
type JobSender struct {
	MayAck       bool   // its permissions allow the subject in that header
	User         string // its name if it is a restricted user, or ""
	OwnsSchedule bool   // the message also needs the mark of NameOwner
}

// OnChecksAcks sets a function that the owner's goroutine calls before each local subscription to rights.CheckAcksSubject. The
// function must not block. Call OnChecksAcks before the link has a subscription.
func (l *Link) OnChecksAcks(begin func()) { l.checksAcks = begin }

// NameJobSender takes the place of NameOwner for a message with the header Holdfast-Ack. It changes no message's path either,
// so the sender stays unchecked if the subject is Central at another member. job is the header's value in the server's buffer.
func (l *Link) NameJobSender(from natsprivate.Sender, account *server.Account, subject string, job []byte, sender JobSender) {
	label := mayNotAckLabel + " "
	if sender.MayAck {
		label = mayAckLabel + sender.User + " "
	}
	if sender.OwnsSchedule {
		label += ownerLabel + sender.User + " "
	}
	marks := sender.MayAck && bytes.HasPrefix(job, []byte(ackPrefix))
	if marks {
		label += markedLabel + " "
	}
	isLabelled := l.label(from, account, subject, label)
	if isLabelled && marks {
		copy(job, jobMark(l.options.Local.Group))
	}
}

// markJob moves the label of a message that names a job into its header, and returns the real queue groups. A delivery keeps
// its header, because a copy stores it unchanged. No delivery acknowledges a job.
func (in *intake) markJob(m *Message, queues []byte) []byte {
	if !natsheader.HasAck(m.Header) || bytes.HasPrefix(m.Reply, []byte(ackPrefix)) {
		return queues
	}
	m.Header = rights.WithoutClaims(m.Header)
	job := natsheader.Value(m.Header, natsheader.Ack)
	if rest, user, found := cutLabel(queues, mayAckLabel); found {
		rest, _, isMarked := cutLabel(rest, markedLabel)
		if isMarked {
			copy(job, ackPrefix)
		}
		if len(user) > 0 {
			m.Header = rights.Mark(m.Header, user)
		}
		return rest
	}
	verdict := natsheader.AckUnchecked
	rest, _, isForbidden := cutLabel(queues, mayNotAckLabel)
	switch {
	case isForbidden:
		verdict = natsheader.AckForbidden
	case bytes.HasPrefix(job, []byte(markPrefix)):
		// Only the sender's own stream knows the outcome. Without a reply subject, the ledger counts a refusal of the copy.
		m.Reply = nil
		// A message with this account's mark may be the original, which must not be stored without its ack.
		if !bytes.HasPrefix(job, []byte(jobMark(in.local.Group))) {
			m.Header = natsheader.Without(m.Header, natsheader.Ack)
			return rest
		}
	}
	m.Header, _ = natsheader.Replace(m.Header, natsheader.Ack, []byte(verdict))
	return rest
}

const ackPrefix = "$JS.ACK."

// cutLabel returns the queue groups without a label, and the name that follows the label.
func cutLabel(queues []byte, label string) (rest, name []byte, found bool) {
	before, labelled, found := bytes.Cut(queues, []byte(label))
	if !found {
		return queues, nil, false
	}
	name, after, _ := bytes.Cut(labelled, []byte(" "))
	return slices.Concat(before, after), name, true
}
