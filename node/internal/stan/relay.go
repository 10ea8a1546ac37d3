package stan

import "holdfast/node/internal/frontend"

// This file is the way by which requests reach the leader. The leader subscribes to the subjects
// itself, so no other node knows of a request: a ticket is empty, and nobody has to be told its fate.

// ticket names a request that the front end keeps for later.
type ticket struct{}

// requests tracks the request that the front end is working on.
type requests struct{}

func requestsOf(*frontend.Batcher) *requests { return &requests{} }

func (*requests) Keep() ticket                           { return ticket{} }
func (*requests) Enter(ticket, []byte) ticket            { return ticket{} }
func (*requests) Leave(ticket)                           {}
func (*requests) Resume(_ ticket, _ []byte, work func()) { work() }
func (*requests) Respond(_, _, _ []byte) bool            { return false }

// waitFor ties the current request to the command that was added last.
func (s *shared) waitFor(w frontend.Waiter, data []byte) { s.batcher.Wait(w, data) }

// attach ties the current request to the open batch.
func (s *shared) attach() {}

// listen begins or ends the subscriptions of a leader.
func (s *shared) listen(listens bool) {
	for _, subject := range s.subjects.all() {
		if listens {
			s.Bus.Subscribe(subject, s.Group)
		} else {
			s.Bus.Unsubscribe(subject, s.Group)
		}
	}
}
