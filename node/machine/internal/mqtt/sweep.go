package mqtt

import (
	"slices"

	"holdfast/internal/feature"
)

// This file is feature.QueueSweeps. A queue can end with millions of messages. Its spans end at once, but its messages leave the
// queue stream over the following entries.

// sweepMessages is how many messages the queues that end in one entry remove at once, and how many a step of a sweep inspects.
// It belongs to the meaning of the log.
const sweepMessages = 8192

// sweep is a range of sequences in which the queue stream may have messages that nothing refers to. It is zero if there are none.
type sweep struct{ next, end uint64 }

func (s *sweep) isDue() bool { return s.end != 0 }

func (s *sweep) include(seq uint64) {
	if !s.isDue() {
		s.next = seq
	}
	s.next = min(s.next, seq)
	s.end = max(s.end, seq+1)
}

// clearSpans ends all spans of a queue.
func (q *queue) clearSpans() {
	r, messages := q.registry, q.spanned().messages
	if r.all.Level() < feature.QueueSweeps || r.all.cleared+messages <= sweepMessages {
		r.all.cleared += messages
		q.advanceSpans(openEnd)
		return
	}
	r.leavesToSweep = true
	q.advanceSpans(openEnd)
	r.leavesToSweep = false
	r.all.touch(r)
	r.all.mayHaveSweeps = true
}

// continueSweeps takes a step in the first account that needs one.
func (all *Accounts) continueSweeps() {
	all.cleared = 0
	if !all.mayHaveSweeps {
		return
	}
	for _, r := range all.Sorted() {
		if r.sweep.isDue() {
			r.sweepStep()
			return
		}
	}
	all.mayHaveSweeps = false
}

func (all *Accounts) hasSweeps() bool {
	return all.mayHaveSweeps && slices.ContainsFunc(all.Sorted(), func(r *Registry) bool { return r.sweep.isDue() })
}

func (r *Registry) sweepStep() {
	r.all.touch(r)
	messages := r.all.streams.Messages(r.QueueStream)
	if messages == nil {
		r.sweep = sweep{}
		return
	}
	for range sweepMessages {
		seq, exists := messages.Index().Next(r.sweep.next)
		if !exists || seq >= r.sweep.end {
			r.sweep = sweep{}
			return
		}
		r.sweep.next = seq + 1
		r.all.removeIfUnneeded(Place{r.QueueStream, seq})
	}
}
