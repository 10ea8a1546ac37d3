package mqtt

import (
	"cmp"
	"iter"
)

// Backlog counts the messages that would end with the session.
func (s *Session) Backlog() uint64 {
	messages := s.Messages()
	for _, g := range s.SoleGroups() {
		messages += g.Messages()
	}
	return messages
}

// IsBlank reports whether the session has neither messages nor subscriptions.
func (s *Session) IsBlank() bool { return len(s.Subscriptions) == 0 && s.Messages() == 0 }

// BacklogSubjects yields the subject of each of those messages, and the name of its shared subscription or "".
func (s *Session) BacklogSubjects() iter.Seq2[string, string] {
	return func(yield func(subject, group string) bool) {
		goesOn := s.eachSubject("", yield)
		for _, g := range s.SoleGroups() {
			goesOn = goesOn && g.eachSubject(g.Name, yield)
		}
	}
}

// eachSubject reports whether yield has taken all. The group is the name of the queue's own, or "".
func (q *queue) eachSubject(group string, yield func(subject, group string) bool) bool {
	goesOn := true
	for _, deliveries := range [...][]Delivery{q.window, q.waiting, q.parked} {
		for i := 0; goesOn && i < len(deliveries); i++ {
			if d := &deliveries[i]; d.HasMessage() {
				goesOn = yield(q.registry.publishedSubject(d.Place()), cmp.Or(group, d.Group()))
			}
		}
	}
	for _, sp := range q.spans {
		sp.list.eachPart(sp.next, sp.end, func(b *block, begin, end int) {
			for i := begin; goesOn && i < end; i++ {
				at := Place{b.track.stream, b.seqAt(i)}
				if _, exists := q.registry.sizeAt(at); exists {
					goesOn = yield(q.registry.publishedSubject(at), group)
				}
			}
		})
	}
	return goesOn
}
