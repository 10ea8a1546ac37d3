package wire

// Bus is the attachment to the NATS server. The front end's goroutine makes all calls. No method
// blocks or keeps a slice.
type Bus interface {
	// Subscribe subscribes to a subject in a queue group. The server learns of the subscription before
	// it sees any later delivery or publish.
	Subscribe(subject, queue string)
	// Yield leaves the messages of a queue group to its other members, if it has any.
	//
	// Deprecated: Only the deprecated handoff of jetstream.Door calls it.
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
	// Others reports whether a subscriber other than the front ends may exist for subject.
	Others(subject string) bool
	// Watch reports whether anybody in the cluster subscribes to exactly that subject in that queue
	// group or, if queue is empty, in no group. Until Unwatch, Heard calls f when the answer has
	// changed.
	Watch(subject, queue string) bool
	Unwatch(subject, queue string)
	Heard(f func(subject, queue string, listens bool))
	// Pending returns the number of bytes that the server has not taken yet.
	Pending() int
}
