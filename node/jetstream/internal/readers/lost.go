package readers

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// The client of a reader whose host is gone would wait for missed heartbeats, which takes ten seconds or more. So
// the leader tells it, as soon as it listens again. Every member keeps the list, because the host may have led.

const (
	// graceTicks is the time in which a host may come back with its readers, after a broken link.
	graceTicks = ticksPerSecond / 2
	// lostTicks is how long a client has to reconnect.
	lostTicks = 30 * ticksPerSecond
	// sweepTicks is the time between two looks at the list.
	sweepTicks = ticksPerSecond / 5
)

// lostReader is a reader of a host that is no longer linked.
type lostReader struct {
	*Reader
	since   uint64 // tick
	advised bool   // the advisory of its deletion was sent
}

// loseHost forgets the readers of another member.
func (rs *Service) loseHost(member string) {
	for _, r := range rs.directory.sortedOf(member) {
		if r.announced && rs.directory.find(r.stream, r.name) == r {
			rs.lost = append(rs.lost, lostReader{Reader: r, since: rs.ticks})
		}
		rs.directory.remove(r)
	}
	rs.failQuestions(func(q *question) bool { return q.reader.host == member })
}

func (rs *Service) dismissLost() {
	if len(rs.lost) == 0 || rs.ticks%sweepTicks != 0 {
		return
	}
	leads, inUse := rs.Batcher.Leads(), rs.inboxes()
	for i := range rs.lost {
		l := &rs.lost[i]
		age := rs.ticks - l.since
		switch {
		case age > lostTicks || rs.directory.hostedBy(l.host)[l.id] != nil:
			l.Reader = nil
		case leads && age >= graceTicks && rs.reportLoss(l, inUse):
			l.Reader = nil
		}
	}
	rs.lost = slices.DeleteFunc(rs.lost, func(l lostReader) bool { return l.Reader == nil })
	if len(rs.lost) == 0 {
		rs.lost = nil // frees the memory
	}
}

// inboxes returns the inboxes of the readers that exist.
func (rs *Service) inboxes() map[string]bool {
	inUse := make(map[string]bool)
	for _, hosted := range rs.directory.hosts { // the order of the maps has no effect
		for _, r := range hosted {
			inUse[r.inbox] = true
		}
	}
	return inUse
}

// reportLoss sends the advisory, and tells the client. It returns false if the client has yet to be told.
func (rs *Service) reportLoss(l *lostReader, inUse map[string]bool) bool {
	if s := rs.Machine.StreamOf(l.stream); s != nil && !l.advised {
		rs.advisor.ReaderAction(s.Name(), l.name, server.DeleteEvent)
	}
	l.advised = true
	if l.inbox == "" || inUse[l.inbox] {
		return true
	}
	listens := rs.Bus.Interest(l.inbox)
	if listens {
		rs.consumers.DismissLost(l.inbox, l.push)
	}
	return listens
}
