package natsprivate

import (
	"slices"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/natsmap"
)

// Some subscriptions of the MQTT broker match messages that no device gets. These bystanders must not count as responders or as
// workers. They are in queue groups with known names, because the server lets an inspector choose the groups of a message.

// namesOf returns the pattern and the queue group of a subscription. Those of a group's member never change.
func namesOf(sub unsafe.Pointer) (pattern, queue string) {
	view := func(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
	return view(*at[[]byte](sub, deviceFields().pattern)), view(*at[[]byte](sub, layout().queue))
}

// isBystander reports whether a subscription is no evidence that a NATS program listens.
func isBystander(sub unsafe.Pointer) bool {
	pattern, queue := namesOf(sub)
	return natsmap.IsGroup(queue, natsmap.QueuesGroup) || natsmap.IsWildSubscription(pattern, queue)
}

// listens reports whether a queue group is more than a bystander.
func listens(group []unsafe.Pointer) bool { return !isBystander(group[0]) }

// Matches are the subscriptions that match a subject.
type Matches struct {
	plain  []unsafe.Pointer
	groups [][]unsafe.Pointer // the members of each queue group; no group is empty
}

// Match returns those of an account.
func Match(a *server.Account, subject string) Matches {
	list := sublistOf(a)
	if list == nil {
		return Matches{}
	}
	result := unsafe.Pointer(list.Match(subject))
	return Matches{*at[[]unsafe.Pointer](result, deviceFields().plain), *at[[][]unsafe.Pointer](result, layout().groups)}
}

// countPlain counts the plain subscriptions of a client, and those of the others. It is for an inspector, which does not count.
func (m Matches) countPlain(client unsafe.Pointer) (own, others int) {
	for _, sub := range m.plain {
		if *at[unsafe.Pointer](sub, layout().owner) == client {
			own++
		}
	}
	return own, len(m.plain) - own - 1
}

// OnlyFilters reports whether a request reaches the unshared filters of devices, and nobody else. Other than those of own, it
// recognises only the filters that begin with a wildcard. Each broker has one group for these. Only an inspector may call it.
func (m Matches) OnlyFilters(own Subscriber) (wildGroups int, areOnlyFilters bool) {
	for _, group := range m.groups {
		switch _, queue := namesOf(group[0]); {
		case natsmap.IsGroup(queue, natsmap.WildGroup):
			wildGroups++
		case !natsmap.IsGroup(queue, natsmap.QueuesGroup):
			return 0, false
		}
	}
	ofOwn, others := m.countPlain(own.client)
	return wildGroups, others == 0 && ofOwn+wildGroups > 0
}

// AwaitsNoResponders reports whether the sender is a NATS client that wants that status, and is the only one who would get it.
// Otherwise the client could make the node publish on a subject of its choice. Only an inspector may call it.
func (s Sender) AwaitsNoResponders(a *server.Account, reply string) bool {
	if !s.IsNATSClient() || !s.IsClientOf(a) || !at[server.ClientOpts](s.client, layout().opts).NoResponders {
		return false
	}
	m := Match(a, reply)
	own, others := m.countPlain(s.client)
	return own > 0 && others == 0 && !slices.ContainsFunc(m.groups, listens)
}

// SkipBystanders withholds the message of a NATS client from the groups that would drop it, at any server. So the client learns
// if its request has no responder. Only an inspector may call it.
func (s Sender) SkipBystanders(a *server.Account, subject string) {
	Match(a, subject).SkipBystanders(s, subject)
}

// SkipBystanders is Sender.SkipBystanders for a caller that has the matches of the subject already.
func (m Matches) SkipBystanders(s Sender, subject string) {
	drops := func(group []unsafe.Pointer) bool {
		pattern, queue := namesOf(group[0])
		return natsmap.IsGroup(queue, natsmap.QueuesGroup) || (natsmap.IsWildSubscription(pattern, queue) && natsmap.IsHidden(subject))
	}
	if slices.ContainsFunc(m.groups, drops) && s.IsNATSClient() {
		m.skip(s, drops)
	}
}

// skip withholds the message from some queue groups, and from those that an earlier call has skipped.
func (m Matches) skip(s Sender, drops func(group []unsafe.Pointer) bool) {
	filter := at[[][]byte](s.client, layout().queues)
	remaining := slices.Clone(noGroup)
	for _, group := range m.groups {
		_, queue := namesOf(group[0])
		wasChosen := *filter == nil || slices.ContainsFunc(*filter, func(name []byte) bool { return string(name) == queue })
		if wasChosen && !drops(group) {
			remaining = append(remaining, []byte(queue))
		}
	}
	*filter = remaining
}
