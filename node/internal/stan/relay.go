package stan

import "holdfast/node/internal/frontend"

// This file is the way by which requests reach the leader: each node forwards those of its own clients.

type (
	ticket   = frontend.Ticket
	requests = frontend.Requests
)

func requestsOf(b *frontend.Batcher) *requests { return b.Requests() }

// waitFor ties the current request to the command that was added last.
func (s *shared) waitFor(w frontend.Waiter, data []byte) { s.batcher.WaitFor(w, data) }

// attach ties the current request to the open batch.
func (s *shared) attach() { s.batcher.Attach() }

// listen begins or ends the subscriptions that every node has while this one leads.
func (s *shared) listen(listens bool) {
	for _, subject := range s.subjects.all() {
		switch {
		case s.requests.Forwarded():
			s.Node.(frontend.Listener).Listen(subject, s.Group, listens)
		case listens:
			s.Bus.Subscribe(subject, s.Group)
		default:
			s.Bus.Unsubscribe(subject, s.Group)
		}
	}
}
