package broker

import "holdfast/internal/mqtt/natsmap"

// sharers are the local members of a shared subscription.
type sharers struct {
	members []*subscription
	turn    int
}

// share gives a message with QoS 0 to the next local member of a shared subscription.
func (h *host) share(key filterKey, m *message, retain bool) {
	group := h.matcher.shared[key]
	if group == nil || (natsmap.IsWild(key.pattern) && natsmap.IsHidden(m.subject)) {
		return
	}
	group.turn %= len(group.members)
	sub := group.members[group.turn]
	group.turn++
	out := outgoing{message: m, group: key.group}
	out.Add(&sub.Subscription, 0, retain)
	h.sendOrQueue(sub.conn, out)
}

// shareUnstored gives a message that a stream has refused to those local members of shared subscriptions whose turn it is.
func (h *host) shareUnstored(m *message, turn uint64) {
	for _, sub := range h.registry().Sharers(m.subject, turn) {
		c := h.byNumber[sub.Holder().Number]
		if c == nil || c.id != sub.Holder() || c.state != open {
			continue
		}
		out := outgoing{message: m, group: sub.Group}
		out.Add(&sub.Subscription, 0, m.retain)
		h.sendOrQueue(c, out)
	}
}
