package wire

import "time"

// Bus is the attachment to the NATS server. The front end's goroutine makes all calls. No method
// blocks or keeps a slice.
type Bus interface {
	// Subscribe subscribes to a subject in a queue group. The server learns of the subscription before
	// it sees any later delivery or publish.
	Subscribe(subject, queue string)
	Unsubscribe(subject, queue string)
	// Deliver sends to the subscription of `to`. A reply of the form
	// "$JS.ACK.….@<subject>" makes the client see <subject> as the subject
	// and the part before the @ as the reply.
	Deliver(to, reply, header, payload []byte)
	// Publish sends an ordinary message.
	Publish(subject, reply, header, payload []byte)
	// Interest reports whether anybody in the cluster subscribes to subject.
	Interest(subject string) bool
	// Others reports whether a subscriber other than the front ends may exist for subject.
	Others(subject string) bool
	// Watch reports whether anybody in the cluster subscribes to exactly that subject in that queue
	// group or, if queue is empty, in no group. Until Unwatch, Heard calls f when the answer has
	// changed.
	Watch(subject, queue string) bool
	Unwatch(subject, queue string)
	Heard(f func(subject, queue string, listens bool))
	// Pending returns the number of bytes that the server has not taken yet, and adds some for each message.
	Pending() int

	// bus.Link describes the remaining methods. They tell where a subscriber is, and what its server does.
	InterestIn(account, subject string) bool
	SeesAllInterest() bool
	InboxServer(subject string) string
	ReachesServer(name, subject string) bool
	WatchInbox(account, inbox string) (unsentBytes, queuedMessages, queuedBytes int64, isHere, isRouted bool)
	LeafPeer(subject string) (name string, maxSend, maxReceive int, ok bool)
	Unlisted(subject string) bool
	Maps(subject string) bool
	DisconnectSubscribersOlderThan(age time.Duration, matches func(subject string) bool)
}
