package api

import (
	"strings"

	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// lastBefore is the number of the last batch that a request has to see.
func (a *Service) lastBefore(r *call) uint64 {
	if len(r.Args) == 0 {
		return a.batcher.Newest()
	}
	return a.publisher.LastBatchFor(a.account.Stream(r.Args[0]))
}

// line is of the requests about one consumer that delivers to a subject, or whose pause
// changes. A change is judged by what the consumer was: whether somebody listens, whom it
// would leave without messages, and until when it is paused. So changes wait for each
// other, and everything about that consumer that comes behind them does as well.
type line struct {
	batch   uint64 // that has the last change
	waiting int    // requests
}

// waitsInLine reports whether a request about a consumer has to wait for others. Then it is
// served again when it is its turn.
func (a *Service) waitsInLine(r *call) bool {
	if len(r.Args) < 2 || !strings.HasPrefix(r.Subject, wire.APIPrefix+"CONSUMER.") {
		return false
	}
	s := a.account.Stream(r.Args[0])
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
	if r.After = max(r.After, l.batch); behind || a.barriers.Blocked(r.ReadOrder(), a.node.Now()) {
		if r.queued = a.reads.Add(r); r.queued {
			l.waiting++
		}
		return true
	}
	return false
}

// proposeInLine is propose for a change for which others have to wait.
func (a *Service) proposeInLine(r *call, s *machine.Stream, consumer string, complete func(*machine.Result) any) {
	lines, number := a.lines[s.Incarnation()], a.batcher.OpenNumber()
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
	a.propose(r, func(result *machine.Result) any {
		if l.batch == number && l.waiting == 0 {
			delete(lines, consumer)
		}
		return complete(result)
	})
}
