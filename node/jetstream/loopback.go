package jetstream

import (
	"holdfast/node/jetstream/internal/consume"
	"holdfast/node/jetstream/internal/source"
)

// loopback stands between the door and its bus. The NATS server gives a door
// nothing back that the door sent itself; what the door's own feeds are to get
// of its consumers is handed to them here.
type loopback struct {
	Bus
	sources   *source.Set
	consumers *consume.Set
}

// Publish hands the message to a feed of this door, or sends it.
func (l *loopback) Publish(subject, reply, header, payload []byte) {
	if !l.sources.Intercept(subject, reply, header, payload) {
		l.Bus.Publish(subject, reply, header, payload)
	}
}

// Deliver hands the message to a feed of this door, or sends it.
func (l *loopback) Deliver(to, reply, header, payload []byte) {
	if !l.sources.Intercept(to, reply, header, payload) {
		l.Bus.Deliver(to, reply, header, payload)
	}
}

// Interest knows of the door's own feeds besides.
func (l *loopback) Interest(subject string) bool {
	return l.sources.Listens(subject) || l.Bus.Interest(subject)
}

// Watch knows of them as well, and of the subjects of the door's streams; relisten
// is told when they come and go.
func (l *loopback) Watch(subject, queue string) bool {
	listens := l.Bus.Watch(subject, queue)
	return listens || queue == "" && l.consumers.SubscribedLocally(subject)
}
