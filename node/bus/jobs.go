package bus

import (
	"bytes"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/internal/embedding/natsprivate"
	"holdfast/node/internal/serving/rights"
)

// The header Holdfast-Ack makes a publish acknowledge a job. The link passes its value on only if the message has a label
// from this server's inspector. No client can set a label, so a message that has come by an unforeseen path acknowledges nothing.

// One of these labels stands among the queue groups of such a message. A restricted user's name follows the first.
const (
	mayAckLabel    = "may-ack:"
	mayNotAckLabel = "may-not-ack:"
)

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
// so the sender stays unchecked if the subject is Central at another member.
func (l *Link) NameJobSender(from natsprivate.Sender, account *server.Account, subject string, sender JobSender) {
	label := mayNotAckLabel + " "
	if sender.MayAck {
		label = mayAckLabel + sender.User + " "
	}
	if sender.OwnsSchedule {
		label += ownerLabel + sender.User + " "
	}
	l.label(from, account, subject, label)
}

// markJob moves the label of a message that names a job into its header, and returns the real queue groups. A delivery keeps
// its header, because a copy stores it unchanged. No delivery acknowledges a job.
func markJob(m *Message, queues []byte) []byte {
	if !natsheader.HasAck(m.Header) || bytes.HasPrefix(m.Reply, []byte(ackPrefix)) {
		return queues
	}
	if rest, user, found := cutLabel(queues, mayAckLabel); found {
		if len(user) > 0 {
			m.Header = rights.Mark(m.Header, user)
		}
		return rest
	}
	verdict := natsheader.AckUnchecked
	rest, _, isForbidden := cutLabel(queues, mayNotAckLabel)
	if isForbidden {
		verdict = natsheader.AckForbidden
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
