package api

import (
	"strings"

	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// lastBefore returns the number of the last batch that a request has to see.
func (a *Service) lastBefore(r *call) uint64 {
	if len(r.Args) == 0 {
		return a.Batcher.Newest()
	}
	return a.publisher.LastBatchFor(a.Account.Stream(r.Args[0]))
}

// line orders the requests for one push consumer, or for a consumer whose pause changes. The check of
// a change depends on the consumer's previous state: whether it has subscribers, which of them would
// lose their messages, and until when it is paused. So each change waits for the previous one, and all
// later requests for that consumer wait too.
type line struct {
	batch   uint64 // number of the batch with the last change
	waiting int    // number of requests that wait
}

// waitsInLine reports whether a request for a consumer has to wait for earlier ones. If so, it queues
// the request, which is served again in its turn.
func (a *Service) waitsInLine(r *call) bool {
	if len(r.Args) < 2 || !strings.HasPrefix(r.Subject, wire.APIPrefix+"CONSUMER.") {
		return false
	}
	s := a.Account.Stream(r.Args[0])
	if s == nil {
		return false
	}
	l := a.lines[s.Incarnation()][r.Args[1]]
	if l == nil {
		return false
	}
	behind := l.waiting > 0 && !r.queued
	if r.queued {
		r.queued = false
		l.waiting--
	}
	if r.After = max(r.After, l.batch); behind || a.Barriers.Blocked(r.ReadOrder(), a.Node.Now()) {
		if r.queued = a.wait(r); r.queued {
			l.waiting++
		}
		return true
	}
	return false
}

// proposeInLine is proposeWith for a change that later requests for the consumer have to wait for.
func (a *Service) proposeInLine(r *call, s *machine.Stream, consumer string, complete func(*machine.Result) any) {
	lines, number := a.lines[s.Incarnation()], a.Batcher.OpenNumber()
	if lines == nil {
		lines = make(map[string]*line)
		a.lines[s.Incarnation()] = lines
	}
	l := lines[consumer]
	if l == nil {
		l = &line{}
		lines[consumer] = l
	}
	l.batch = number
	a.proposeWith(r, func(result *machine.Result) any {
		if l.batch == number && l.waiting == 0 {
			delete(lines, consumer)
		}
		return complete(result)
	})
}
