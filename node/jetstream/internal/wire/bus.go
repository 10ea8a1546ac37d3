package wire

// Bus is the attachment to the NATS server. All methods are called from the
// goroutine that calls the door, none blocks, and slices are not kept.
type Bus interface {
	// Subscribe asks for the messages of a subject, as a member of a queue.
	// The server knows of the subscription before it sees anything that is
	// delivered or published afterwards.
	Subscribe(subject, queue string)
	// Yield leaves the messages of a queue to its other members, if it has any.
	Yield(subject, queue string)
	Unsubscribe(subject, queue string)
	// Deliver sends to the subscription of `to`. A reply of the form
	// "$JS.ACK.….@<subject>" makes the client see <subject> as the subject
	// and the part before the @ as the reply.
	Deliver(to, reply, header, payload []byte)
	// Publish sends an ordinary message.
	Publish(subject, reply, header, payload []byte)
	// Interest reports whether anybody in the cluster subscribes to subject.
	Interest(subject string) bool
	// Others reports whether anybody but the doors may subscribe to subject.
	Others(subject string) bool
	// Watch reports whether anybody in the cluster subscribes to exactly that
	// subject, in that queue group or, when queue is empty, in none. Until Unwatch,
	// Heard calls f when that has changed.
	Watch(subject, queue string) bool
	Unwatch(subject, queue string)
	Heard(f func(subject, queue string, listens bool))
	// Pending is the number of bytes that the server has not yet taken.
	Pending() int
}
