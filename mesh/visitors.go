package mesh

import (
	"fmt"
	"slices"
)

// visitPatience is how long a visitor may stay silent before it is forgotten, in RetryTicks.
const visitPatience = 25 // 5 s

// visitors are the outsiders that hold another lineage and want to connect with this node (rule P10).
// The node accepts their connections only to send them its status. So they learn that another lineage
// exists, and whether it has replaced theirs (rule P9). No other rule counts a visitor.
type visitors struct {
	*env
	core *Core

	all   []visitor // sorted by name
	names []string  // of all; never changed in place
}

type visitor struct {
	status    Status
	connected bool
	alarmed   bool   // its last role said so
	seenAt    uint64 // the tick of its last hello or status
}

// Visitors returns the processes that the owner has to admit to the mesh beside the Contacts, sorted.
// They get no NATS route. The caller must not change the slice.
func (c *Core) Visitors() []string { return c.visitors.names }

func (vs *visitors) find(name string) *visitor {
	if i, found := slices.BinarySearch(vs.names, name); found {
		return &vs.all[i]
	}
	return nil
}

// foreign reports whether this store and that one hold different lineages.
func (vs *visitors) foreign(s *Status) bool {
	return !vs.local.Blank() && !s.Blank() && s.Lineage != vs.local.Lineage
}

// invite makes a visitor of an outsider whose hello was refused, if it holds another lineage.
func (vs *visitors) invite(s *Status) {
	i, known := slices.BinarySearch(vs.names, s.Member)
	if known || !vs.foreign(s) || vs.members.peer(s.Member) != nil || len(vs.all) == maxOutsiders || vs.off.visitors {
		return
	}
	vs.all = slices.Insert(vs.all, i, visitor{status: *s, seenAt: vs.now})
	vs.names = slices.Insert(slices.Clone(vs.names), i, s.Member)
}

// hear takes a status that a visitor has sent over its connection.
func (vs *visitors) hear(v *visitor, s *Status) {
	if !vs.foreign(s) {
		vs.drop(s.Member)
		return
	}
	greet := !v.connected || v.status.Lineage != s.Lineage
	v.status, v.connected, v.seenAt = *s, true, vs.now
	vs.core.noteOutsider(s)
	vs.core.Refused(s.Member) // it runs, so nobody is advised to continue without it
	if greet {
		vs.sendStatus(v, vs.core.reporter.role())
	}
}

// step takes a visitor's message. Only its announcements count.
func (vs *visitors) step(v *visitor, m *Message) {
	if m.Type == TypeStatus {
		v.alarmed = m.Role.State == StateAlarmed
		vs.hear(v, &m.Status)
	}
}

func (vs *visitors) drop(name string) {
	if i, found := slices.BinarySearch(vs.names, name); found {
		vs.all, vs.names = slices.Delete(vs.all, i, i+1), slices.Delete(slices.Clone(vs.names), i, i+1)
	}
}

// pursue forgets silent visitors, turns those that have become contacts into peers, and raises the
// alarm for old stores that say that they need an operator.
func (vs *visitors) pursue() {
	for _, name := range vs.names {
		v := vs.find(name)
		switch {
		case v == nil: // Connected has run this loop again
		case vs.members.peer(name) != nil:
			status, connected := v.status, v.connected
			if vs.drop(name); connected {
				vs.core.Connected(name, status)
			}
		case vs.now > v.seenAt+vs.retry(visitPatience):
			vs.drop(name)
		case v.alarmed && !v.status.Frozen() && vs.local.foundingOf(v.status.Lineage) >= 0:
			vs.core.reporter.alarm("outsider/"+name, fmt.Sprintf("%s is not in the member list and is running in lineage %s, which this cluster has replaced; it may have acknowledged writes that this cluster does not have",
				name, v.status.Lineage), exportAdvice(name))
		}
	}
}

// announce sends this store's status to the connected visitors.
func (vs *visitors) announce(role Role) {
	for i := range vs.all {
		if vs.all[i].connected {
			vs.sendStatus(&vs.all[i], role)
		}
	}
}

func (vs *visitors) sendStatus(v *visitor, role Role) {
	name := v.status.Member
	m := Message{Type: TypeStatus, Status: vs.local.Status, Role: role, Successor: vs.core.successorOf(v.status.Lineage, name)}
	vs.effects.Messages = append(vs.effects.Messages, Envelope{To: name, Message: m})
}
