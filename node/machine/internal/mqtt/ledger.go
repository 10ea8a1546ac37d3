package mqtt

import (
	"cmp"
	"slices"
	"time"

	"holdfast/internal/mqtt/mqttlog"
)

// Loss counts the messages of one cause.
type Loss struct {
	Cause       mqttlog.Cause
	Messages    uint64
	First, Last int64  // times of the log
	Index       uint64 // of the entry that has counted last
}

func (l *Loss) add(more Loss) {
	if l.Messages == 0 || more.First < l.First {
		l.First = more.First
	}
	l.Cause = more.Cause
	l.Messages += more.Messages
	l.Last = max(l.Last, more.Last)
	l.Index = max(l.Index, more.Index)
}

// LossesCleared returns the log index up to which the operator has cleared all losses.
func (r *Registry) LossesCleared() uint64 {
	if r.all.LossesCleared == nil {
		return 0
	}
	return r.all.LossesCleared()
}

// hasEnded reports whether a loss is cleared or old at a time of the log, as that of a consumer would be.
func (all *Accounts) hasEnded(l *Loss, now int64) bool {
	isCleared := all.LossesCleared != nil && l.Index <= all.LossesCleared()
	return isCleared || now-l.Last >= countLifetime
}

// count adds to a loss, which begins anew if it has ended.
func (all *Accounts) count(l *Loss, more Loss) {
	if all.hasEnded(l, all.now) {
		*l = Loss{}
	}
	l.add(more)
}

// Count is a Loss with its client. A Count without a ClientID or a Group stands for the clients that the ledger had no place for.
type Count struct {
	Loss
	ClientID, User string
	Group, Pattern string // of a shared subscription, instead of a client
	Detail         string // of the last refusal: the topic, or the stream and its reason
	HasSession     bool   // the losses are those of a present session or shared subscription
}

const (
	// maxCounts bounds the ledger, because a device may use a new client ID for each connection.
	maxCounts = 256
	// countLifetime is how long a Loss lasts without another.
	countLifetime = int64(24 * time.Hour)
)

// Tally counts from the moment at which this member has loaded the state. It differs between members, so nothing may depend on it.
type Tally struct {
	Dropped uint64 // messages for which a client's queue had no place
	Expired uint64 // sessions that were to outlast their connections
}

func (t *Tally) noteLoss(cause mqttlog.Cause, messages uint64) {
	if cause == mqttlog.FullQueue || cause == mqttlog.SlowClient {
		t.Dropped += messages
	}
}

// ledger has the counts that no present queue has.
type ledger struct{ counts []Count }

func (q *queue) countLoss(cause mqttlog.Cause) { q.countLosses(cause, 1) }

func (q *queue) countLosses(cause mqttlog.Cause, messages uint64) {
	q.registry.Tally.noteLoss(cause, messages)
	all := q.registry.all
	at, found := slices.BinarySearchFunc(q.losses, cause, func(l Loss, cause mqttlog.Cause) int { return cmp.Compare(l.Cause, cause) })
	if !found {
		q.losses = slices.Insert(q.losses, at, Loss{})
	}
	all.count(&q.losses[at], Loss{Cause: cause, Messages: messages, First: all.now, Last: all.now, Index: all.index})
	q.touch()
}

// Losses returns the losses of the queue, by cause. The caller must not change them.
func (q *queue) Losses() []Loss { return q.losses }

func (q *queue) appendCounts(counts []Count) []Count {
	for _, loss := range q.losses {
		c := Count{Loss: loss, HasSession: true}
		if q.session != nil {
			c.ClientID, c.User = q.session.ClientID, q.session.User
		} else {
			c.Group, c.Pattern = q.group.Name, q.group.Pattern
		}
		counts = append(counts, c)
	}
	return counts
}

// Counts returns all losses and refusals, the latest first. It visits every session.
func (r *Registry) Counts() []Count {
	counts := slices.Clone(r.ledger.counts)
	for _, s := range r.sessions {
		counts = s.appendCounts(counts)
	}
	for _, g := range r.groups {
		counts = g.appendCounts(counts)
	}
	slices.SortFunc(counts, func(a, b Count) int {
		return cmp.Or(cmp.Compare(b.Last, a.Last), cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Cause, b.Cause))
	})
	return counts
}

// inherit keeps the losses of a queue that ends.
func (l *ledger) inherit(q *queue) {
	for _, c := range q.OpenCounts(q.registry.all.now) {
		c.HasSession = false
		l.add(q.registry, c)
	}
}

// forget drops the losses of a session that an administrator has deleted.
func (l *ledger) forget(r *Registry, clientID string) {
	l.counts = slices.DeleteFunc(l.counts, func(c Count) bool { return c.ClientID == clientID && !c.Cause.IsRefusal() })
	r.all.touch(r)
}

func (r *Registry) countReported(reported []mqttlog.Reported) {
	for _, n := range reported {
		if n.Cause != 0 {
			r.Tally.noteLoss(n.Cause, n.Messages)
			loss := Loss{Cause: n.Cause, Messages: n.Messages, First: r.all.now, Last: r.all.now, Index: r.all.index}
			r.ledger.add(r, Count{Loss: loss, ClientID: n.ClientID, User: n.User, Detail: n.Detail})
		}
	}
}

func (l *ledger) add(r *Registry, more Count) {
	r.all.touch(r)
	find := func() int {
		return slices.IndexFunc(l.counts, func(c Count) bool {
			return c.Cause == more.Cause && c.ClientID == more.ClientID && c.Group == more.Group && c.Pattern == more.Pattern
		})
	}
	if find() < 0 && len(l.counts) >= maxCounts {
		l.counts = r.all.open(l.counts, r.all.now)
		if len(l.counts) >= maxCounts {
			more = Count{Loss: more.Loss, Detail: more.Detail}
		}
	}
	at := find()
	if at < 0 {
		l.counts = append(l.counts, more)
		return
	}
	c := &l.counts[at]
	r.all.count(&c.Loss, more.Loss)
	c.User = more.User
	c.Detail = more.Detail
}
