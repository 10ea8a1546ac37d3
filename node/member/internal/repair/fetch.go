package repair

import (
	"slices"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
)

const (
	// responseTicks is how long a pass waits for a member's response. The request is then repeated,
	// because a full link drops frames.
	responseTicks = 2 * tick.PerSecond
	// maxFetchedBytes bounds the fetched bytes in memory. One large entry may exceed it.
	maxFetchedBytes = 4 << 20
)

// fetcher asks the linked members for missing bytes. Each member has at most one request in flight.
type fetcher struct {
	cfg     *Config
	sources map[string]*source // the linked processes
}

// source is a linked process.
type source struct {
	request []byte // in flight, or nil
	number  uint64 // of that request
	due     uint64 // tick at which it is repeated, or before which no new one is sent
	timeout uint64 // ticks; it doubles with each repetition
	late    bool   // its response is overdue, or was undecided
}

// asks reports whether a process is linked.
func (f *fetcher) asks(name string) bool { return f.sources[name] != nil }

// awaited reports whether a response about an entry can be expected soon.
func (f *fetcher) awaited(e *entry) bool {
	return slices.ContainsFunc(f.cfg.Links.Names(), func(name string) bool {
		return f.asks(name) && !f.sources[name].late && e.awaits(name)
	})
}

// absent returns the members that have not responded, and so may have missing bytes of an entry.
func (f *fetcher) absent(e *entry) (names []string) {
	for _, name := range f.cfg.Peers.Members {
		if name != f.cfg.Peers.Self && e.awaits(name) {
			names = append(names, name)
		}
	}
	return names
}

// ask sends the requests that are due.
func (f *fetcher) ask(open []*entry) {
	now := f.cfg.Ticks.Now()
	for _, name := range f.cfg.Links.Names() {
		s := f.sources[name]
		if !f.asks(name) || now < s.due {
			continue
		}
		if s.request != nil {
			s.late, s.timeout = true, min(2*s.timeout, maxPauseTicks)
		} else if wanted := f.choose(name, open); len(wanted) > 0 {
			s.number, s.timeout = f.cfg.Random(), responseTicks
			s.request = (&message{kind: typeRequest, number: s.number, ranges: wanted}).encode()
		} else {
			continue
		}
		s.due = now + s.timeout
		f.cfg.Peers.Send(name, frame.Repair, s.request)
	}
}

// choose returns the ranges for the next request to a member. It includes entries whose pass has ended
// without that member, or else a member that always responds late would never be heard.
func (f *fetcher) choose(name string, open []*entry) (chosen []wanted) {
	fetched, left := 0, uint32(maxRangeBytes)
	for _, e := range open {
		for _, p := range e.parts {
			fetched += len(p.Data)
		}
	}
	for _, e := range open {
		if e.step != asking && e.step != resting || !e.awaits(name) || fetched >= maxFetchedBytes && len(e.parts) == 0 {
			continue
		}
		mark, _ := f.cfg.Store.Mark(e.index)
		for _, h := range e.missing.without(0, e.asked[name]) {
			h.To = h.From + min(h.To-h.From, left)
			chosen = append(chosen, wanted{Hole: h, term: mark.Term, lineage: mark.Lineage})
			if left -= h.To - h.From; left == 0 || len(chosen) == maxRanges {
				return chosen
			}
		}
	}
	return chosen
}

// receive takes a response. A late one reopens the pass of a resting entry.
func (f *fetcher) receive(from string, m *message, entries map[uint64]*entry) {
	s := f.sources[from]
	if s == nil || s.request == nil || s.number != m.number {
		return
	}
	*s = source{}
	for i := range m.ranges {
		w := &m.ranges[i]
		mark, _ := f.cfg.Store.Mark(w.Index)
		switch e := entries[w.Index]; {
		case e == nil || mark.Term != w.term || mark.Lineage != w.lineage:
		case w.verdict == undecided:
			s.late, s.due = true, f.cfg.Ticks.Now()+minPauseTicks
		case e.step == asking || e.step == resting:
			e.step = asking
			e.take(from, w)
		}
	}
}
