package broker

import (
	"cmp"
	"slices"
)

// The rule: a connection that has got the retained values of a restored site ends with the current ones. It learns of no removal.
//
// Such a site begins with the values of its backup, and its mirrors then replace them with messages that no client gets
// (mqttlog.Held). A device that has subscribed in between would keep a setting that is older than the one it had. So it gets another
// replay, of the changed values. That replay waits for a pause of the mirrors, so that it has only the newest
// value of each topic.

// corrections are the replays that wait for such a pause.
type corrections struct {
	subscriptions map[*subscription]bool
	first, last   uint64 // the sequences of the held values among the retained messages
	hasGrown      bool   // since the last second
}

// followHeldValue follows a retained message that has been stored without going live.
func (h *host) followHeldValue(m *message) {
	registry := h.registry()
	stored, exists := registry.RetainedAt(m.subject)
	if !exists {
		return
	}
	if current, _ := h.Machine.StreamOf(registry.RetainedStream).Message(stored.Seq); current.Location.Offset != m.location.Offset {
		return // a later message of this entry has replaced it
	}
	c := &h.corrections
	for _, list := range h.matcher.filters.Match(nil, m.subject) {
		for _, sub := range *list {
			if sub.replay == 0 { // it is from the session, so this connection has got no value of the backup
				continue
			}
			if c.subscriptions == nil {
				*c = corrections{subscriptions: map[*subscription]bool{}, first: stored.Seq}
			}
			c.subscriptions[sub] = true
			c.last = stored.Seq
			c.hasGrown = true
		}
	}
}

// tickCorrections must be called once a second.
func (h *host) tickCorrections() {
	due := h.corrections
	h.corrections.hasGrown = false
	if due.hasGrown {
		return
	}
	h.corrections = corrections{}
	var subscriptions []*subscription
	for sub := range due.subscriptions {
		if at, exists := sub.conn.findSubscription(&sub.Subscription); exists && sub.conn.subscriptions[at] == sub {
			subscriptions = append(subscriptions, sub)
		}
	}
	slices.SortFunc(subscriptions, func(a, b *subscription) int { return cmp.Compare(a.replay, b.replay) })
	for _, sub := range subscriptions {
		r := &replay{options: sub.Subscription, started: true}
		r.options.QoS = 0 // only the machine can give a durable session a higher one
		r.cursor = h.retainedSoFar(sub.conn, &r.options)
		r.cursor.Next, r.cursor.End = due.first, due.last+1 // later values have gone live
		h.queueReplay(sub.conn, r, sub.conn.lastQueued())
		h.markDirty(sub.conn)
	}
}
