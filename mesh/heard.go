package mesh

import (
	"cmp"
	"slices"

	"holdfast/protocol"
)

// Trace records how far a store had come according to its statuses. A status reports only durable state,
// so a later process on the same store has at least that state. A process that has less runs on a store
// that was rolled back.
//
// A store's Promise and Term never decrease. Its last index may, because a leader truncates entries that
// were never committed. But no entry of the current term is truncated. So Index is the last index if that
// entry has the current term, and zero otherwise. The pair (Term, Index) then never decreases.
type Trace struct {
	Store protocol.StoreID
	// Boot and Counter are those of the newest status that the trace is made of.
	Boot, Counter uint64
	Promise       uint64 // epoch
	Term, Index   uint64
}

// Trace returns the trace of this one status.
func (s *Status) Trace() Trace {
	t := Trace{Store: s.Store, Boot: s.Boot, Counter: s.Counter, Promise: s.Promise.Epoch, Term: s.Term}
	if s.LastTerm == s.Term {
		t.Index = s.LastIndex
	}
	return t
}

// Exceeds reports whether t has a higher promise than o, or a higher (Term, Index).
func (t *Trace) Exceeds(o *Trace) bool {
	return t.Promise > o.Promise || cmp.Or(cmp.Compare(t.Term, o.Term), cmp.Compare(t.Index, o.Index)) > 0
}

// add raises each part of t to that of o, where o is higher. It ignores an o with the same boot counter and a lower change
// counter. That is a late status, which adds nothing, or one of another process, which must not get its own term back.
func (t *Trace) add(o Trace) {
	if o.Boot == t.Boot && o.Counter < t.Counter {
		return
	}
	t.Store, t.Promise = o.Store, max(t.Promise, o.Promise)
	if cmp.Or(cmp.Compare(o.Boot, t.Boot), cmp.Compare(o.Counter, t.Counter)) > 0 {
		t.Boot, t.Counter = o.Boot, o.Counter
	}
	if cmp.Or(cmp.Compare(o.Term, t.Term), cmp.Compare(o.Index, t.Index)) > 0 {
		t.Term, t.Index = o.Term, o.Index
	}
}

// maxRecollections bounds the stores of all members that a process remembers.
const maxRecollections = 256

// Heard is what one process has heard of the other members' stores, across all its own sessions. The
// zero value is empty. A node that restarts has lost this record, and may then accept a store that it
// would have refused.
type Heard struct {
	stores []recollection // the store with the most recent status is last
}

// recollection holds the traces of one store.
type recollection struct {
	// latest is the trace of the newest process on the store, and before is that of all earlier
	// processes. The newest process must have begun with at least before. before.Boot < latest.Boot.
	latest, before Trace
}

// hear records a status. Statuses may arrive in any order.
func (h *Heard) hear(s *Status) {
	told := s.Trace()
	i := slices.IndexFunc(h.stores, func(r recollection) bool { return r.latest.Store == s.Store })
	if i < 0 {
		if len(h.stores) == maxRecollections {
			h.stores = slices.Delete(h.stores, 0, 1)
		}
		h.stores = append(h.stores, recollection{latest: told})
		return
	}
	r := &h.stores[i]
	switch {
	case told.Boot > r.latest.Boot:
		r.before.add(r.latest)
		r.latest = told
	case told.Boot < r.latest.Boot:
		r.before.add(told)
	default:
		r.latest.add(told)
	}
	if last := len(h.stores) - 1; i < last {
		again := *r
		h.stores = append(slices.Delete(h.stores, i, i+1), again)
	}
}

// of returns the traces of a store. They are zero for an unknown store.
func (h *Heard) of(store protocol.StoreID) recollection {
	for i := range h.stores {
		if h.stores[i].latest.Store == store {
			return h.stores[i]
		}
	}
	return recollection{}
}

// Reaches reports whether the recorded traces of t's store are at least as high as t.
func (h *Heard) Reaches(t Trace) bool {
	r := h.of(t.Store)
	r.before.add(r.latest)
	return !t.Exceeds(&r.before)
}

// refutes reports whether an earlier process on the same store had a newer state than s.
func (h *Heard) refutes(s *Status) bool {
	r := h.of(s.Store)
	own := s.Trace()
	if s.Boot > r.latest.Boot {
		r.before.add(r.latest)
	}
	return s.Boot >= r.latest.Boot && r.before.Exceeds(&own)
}

// rollbacks detects stores that were rolled back: those of the peers, and this one.
type rollbacks struct {
	*env
	began Trace // the store's trace when this core was made
	heard *Heard
}

func (rb *rollbacks) credible(s *Status) bool { return rb.off.remember || !rb.heard.refutes(s) }

// excuseEarlierTerms makes traces of earlier terms harmless to this store (rule P8).
func (rb *rollbacks) excuseEarlierTerms() { rb.began.Term = rb.local.Term }

// recall records a member's status. If it shows that the member's store was rolled back, the member counts
// as disconnected until its next connection.
func (rb *rollbacks) recall(p *peer, s *Status) {
	rb.heard.hear(s)
	r := rb.heard.of(s.Store)
	p.doubted = s.Boot == r.latest.Boot && s.Counter < r.latest.Counter
	if p.refuted || rb.credible(s) {
		return
	}
	own := s.Trace()
	p.forget()
	p.connected, p.refuted, p.lostAt = false, true, rb.now
	rb.event(Warning, "member ignored: its store was rolled back to an older state, and that member must quarantine it", "member", p.name, "store", s.Store,
		"boot", s.Boot, "term", own.Term, "index", own.Index, "promise", own.Promise,
		"heard_boot", r.before.Boot, "heard_term", r.before.Term, "heard_index", r.before.Index, "heard_promise", r.before.Promise)
}

// remind returns the trace that a member must compare with its store. That is the trace of its earlier
// processes, or the newest trace if its last status was older than a previous one.
func (rb *rollbacks) remind(p *peer) Trace {
	r := rb.heard.of(p.status.Store)
	if p.doubted {
		return r.latest
	}
	return r.before
}

// reminded compares another member's trace of this store with the store. Only the store itself knows
// the state that it began with and its latest status, so a delayed message cannot cause a false alarm
// here.
func (rb *rollbacks) reminded(p *peer, t *Trace) {
	own := rb.local.Trace()
	earlier := t.Boot < own.Boot && t.Exceeds(&rb.began)
	same := t.Boot == own.Boot && t.Counter > own.Counter
	if rb.off.remember || t.Store != own.Store || !earlier && !same {
		return
	}
	if t.Term < rb.began.Term && !t.Exceeds(&rb.began) {
		rb.leaveBootCounter(p, t)
		return
	}
	rb.finished = true
	rb.effects.Regressed = "this store was rolled back to an older state: " + p.name + " has seen a newer state"
	rb.event(Warning, "this store was rolled back: another member has seen a newer state of it", "by", p.name, "store", own.Store, "boot", own.Boot,
		"term", rb.began.Term, "index", rb.began.Index, "promise", rb.began.Promise,
		"heard_boot", t.Boot, "heard_term", t.Term, "heard_index", t.Index, "heard_promise", t.Promise)
}

// leaveBootCounter responds to a trace that has this session's boot counter, but a term from before its start or its skip.
// That trace would be harmless under an earlier boot counter, so the store only needs a higher one.
func (rb *rollbacks) leaveBootCounter(p *peer, t *Trace) {
	if rb.local.LeaderName == "" {
		return // a new session would drop the wait of rule P8; the next announcement brings the trace again
	}
	rb.effects.Reopen = true
	rb.finished = true
	rb.event(Info, "another member remembers a forgotten process with this boot counter; opening the store again", "by", p.name,
		"store", rb.local.Store, "boot", rb.local.Boot, "term", rb.local.Term, "heard_term", t.Term)
}

// Credible reports whether a status can be current. It cannot if an earlier process on the same store had
// a newer state.
func (c *Core) Credible(s *Status) bool { return c.rollbacks.credible(s) }

// Heeds reports whether the replication core may exchange messages with a member. It may not if the
// member's store was rolled back, or while this store is Halted.
func (c *Core) Heeds(name string) bool {
	p := c.members.peer(name)
	return (p == nil || !p.refuted) && !c.Halted()
}
