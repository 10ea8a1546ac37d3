package natsprivate

import (
	"reflect"
	"slices"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// subscriptionsTo returns the subscriptions of an account that match a subject, with all members of each queue group.
func subscriptionsTo(a *server.Account, subject string) (subs []reflect.Value) {
	list := sublistOf(a)
	if list == nil {
		return nil
	}
	result := list.Match(subject)
	for _, sub := range open(result, "psubs").Seq2() {
		subs = append(subs, sub)
	}
	for _, group := range open(result, "qsubs").Seq2() {
		for _, sub := range group.Seq2() {
			subs = append(subs, sub)
		}
	}
	return subs
}

// ReachesOnlyClients reports whether only clients of this cluster subscribe to a subject. Every stream is behind a
// leaf connection, a gateway or a service import, so none stores such a subject.
func ReachesOnlyClients(s *server.Server, a *server.Account, subject string) bool {
	leadsFurther := func(sub reflect.Value) bool {
		switch kindOf(open(sub, "client")) {
		case server.CLIENT, subscriberKind:
			return false
		case server.ROUTER:
			return *field[bool](sub, "leaf") || text(sub, "origin") != ""
		}
		return !isInspector(sub)
	}
	return s.NumOutboundGateways() == 0 && !slices.ContainsFunc(subscriptionsTo(a, subject), leadsFurther)
}

// Label is RouteTo for a client's message to which the target subscribes. It returns false for any other message. The target's
// copy stands for that of its queue group, so no other member of the group gets one. Only an inspector may call it.
func (s Sender) Label(a *server.Account, subject string, to *Target, label []byte) bool {
	l, m := layout(), Match(a, subject)
	isOfTarget := func(sub unsafe.Pointer) bool { return *at[unsafe.Pointer](sub, l.owner) == to.connection }
	isTaken := func(group []unsafe.Pointer) bool { return slices.ContainsFunc(group, isOfTarget) }
	isInGroup := slices.ContainsFunc(m.groups, isTaken)
	if *at[int](s.client, l.kind) != server.CLIENT || !(isInGroup || slices.ContainsFunc(m.plain, isOfTarget)) {
		return false
	}
	s.RouteTo(to, label)
	if !isInGroup {
		return true
	}
	for _, group := range m.groups {
		if _, queue := namesOf(group[0]); isTaken(group) {
			s.RouteTo(to, []byte(queue+" "))
		}
	}
	m.skip(s, isTaken)
	return true
}

// HasServiceImport reports whether the message also goes to a service of another account.
func (m Matches) HasServiceImport() bool {
	l, d := layout(), deviceFields()
	return slices.ContainsFunc(m.plain, func(sub unsafe.Pointer) bool {
		owner := *at[unsafe.Pointer](sub, l.owner)
		return *at[bool](sub, d.isImport) && *at[uint64](owner, l.number) != 0 // only intercept makes a client without a number
	})
}
