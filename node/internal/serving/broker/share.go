package broker

import (
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/internal/serving/broker/device"
)

// sharers are the local members of a shared subscription.
type sharers struct {
	members []*subscription
	turn    int
}

// share gives a message with QoS 0 to a member of a shared subscription that may read it. It prefers the local members.
func (h *host) share(key filterKey, m *message, retain bool) {
	if natsmap.IsWild(key.pattern) && natsmap.IsHidden(m.subject) {
		return
	}
	isTaken := h.shareLocally(key, m, retain)
	if !isTaken {
		offered := device.Message{Subject: m.subject, Reply: m.reply, Header: m.header, Payload: m.payload}
		h.passOn(&offer{kind: sharedMessage, message: offered, filter: key, retain: retain, remaining: h.otherMembers()})
	}
}

// takeShared takes a message for which another host has no reader.
func (h *host) takeShared(o *offer) {
	isTaken := h.shareLocally(o.filter, h.pass(&o.message, o.message.Reply, ""), o.retain)
	if !isTaken {
		h.passOn(o)
	}
}

func (h *host) shareLocally(key filterKey, m *message, retain bool) (isTaken bool) {
	group := h.matcher.shared[key]
	if group == nil {
		return false
	}
	for range group.members {
		group.turn %= len(group.members)
		sub := group.members[group.turn]
		group.turn++
		if sub.mayRead(m.subject) {
			out := outgoing{message: m, group: key.group}
			out.Add(&sub.Subscription, 0, retain)
			h.sendOrQueue(sub.conn, out)
			return true
		}
	}
	return false
}

// shareUnstored gives a message that a stream has refused to those local members of shared subscriptions whose turn it is.
func (h *host) shareUnstored(m *message, turn uint64) {
	for _, sub := range h.registry().Sharers(m.subject, turn) {
		c := h.byNumber[sub.Holder().Number]
		if c == nil || c.id != sub.Holder() || c.state != open {
			continue
		}
		if !c.link.MayReceive(m.subject, sub.Group, "") { // the log lacks some rights, such as those of a JWT
			h.share(filterKey{sub.Pattern, sub.Group}, m, m.retain)
			continue
		}
		out := outgoing{message: m, group: sub.Group}
		out.Add(&sub.Subscription, 0, m.retain)
		h.sendOrQueue(c, out)
	}
}
