package jetstream

import (
	"holdfast/node/jetstream/internal/consume"
	"holdfast/node/jetstream/internal/source"
)

// loopback stands between the Door and its bus. The NATS server does not return a Door's own messages.
// So loopback passes the deliveries of the Door's consumers to its own source fetchers.
type loopback struct {
	Bus
	sources   *source.Set
	consumers *consume.Set
}

// Publish hands the message to a fetcher of this Door, or sends it.
func (l *loopback) Publish(subject, reply, header, payload []byte) {
	if !l.sources.Intercept(subject, reply, header, payload) {
		l.Bus.Publish(subject, reply, header, payload)
	}
}

// Deliver hands the message to a fetcher of this Door, or sends it.
func (l *loopback) Deliver(to, reply, header, payload []byte) {
	if !l.sources.Intercept(to, reply, header, payload) {
		l.Bus.Deliver(to, reply, header, payload)
	}
}

// Interest also counts the Door's own fetchers.
func (l *loopback) Interest(subject string) bool {
	return l.sources.Listens(subject) || l.Bus.Interest(subject)
}

// Watch also counts the Door's own fetchers and streams. They report their changes to
// consume.Set.RecheckInterest.
func (l *loopback) Watch(subject, queue string) bool {
	listens := l.Bus.Watch(subject, queue)
	return listens || queue == "" && l.consumers.SubscribedLocally(subject)
}
