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

// groupsOf returns the members of each queue group that matches a subject. No group is empty.
func groupsOf(list *server.Sublist, subject string) [][]unsafe.Pointer {
	return *at[[][]unsafe.Pointer](unsafe.Pointer(list.Match(subject)), layout().groups)
}

// SkipBystanders withholds the message of a NATS client from the groups that would drop it, at any server. So the client learns
// if its request has no responder. Only an inspector may call it.
func (s Sender) SkipBystanders(a *server.Account, subject string) {
	list := sublistOf(a)
	if list == nil {
		return
	}
	drops := func(group []unsafe.Pointer) bool {
		pattern, queue := namesOf(group[0])
		return natsmap.IsGroup(queue, natsmap.QueuesGroup) || (natsmap.IsWildSubscription(pattern, queue) && natsmap.IsHidden(subject))
	}
	groups := groupsOf(list, subject)
	if !slices.ContainsFunc(groups, drops) || !s.IsNATSClient() {
		return
	}
	filter := at[[][]byte](s.client, layout().queues)
	remaining := slices.Clone(noGroup)
	for _, group := range groups {
		_, queue := namesOf(group[0])
		wasChosen := *filter == nil || slices.ContainsFunc(*filter, func(name []byte) bool { return string(name) == queue })
		if wasChosen && !drops(group) {
			remaining = append(remaining, []byte(queue))
		}
	}
	*filter = remaining
}
