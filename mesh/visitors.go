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
	announcer *announcer
	reporter  *reporter
	alarms    *alarms
	adviser   *adviser

	all   []visitor // sorted by name
	names []string  // of all; never changed in place
}

type visitor struct {
	status    Status
	connected bool
	alarmed   bool   // its last role said so
	led       bool   // its last role named a leader
	seenAt    uint64 // the tick of its last hello or status
}

// Visitors returns the processes that the owner has to admit to the mesh beside the Contacts, sorted.
// They get no NATS route. The caller must not change the slice.
func (c *Core) Visitors() []string { return c.visitors.admitted() }

func (vs *visitors) admitted() []string { return vs.names }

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

// connect takes the hello of a visitor's new connection, and responds with a status at once.
func (vs *visitors) connect(s *Status) {
	v := vs.find(s.Member)
	v.connected = false
	vs.hear(v, s)
}

// hear takes a status that a visitor has sent over its connection.
func (vs *visitors) hear(v *visitor, s *Status) {
	if !vs.foreign(s) {
		vs.drop(s.Member)
		return
	}
	greet := !v.connected || v.status.Lineage != s.Lineage
	v.status, v.connected, v.seenAt = *s, true, vs.now
	vs.noteOutsider(s)
	vs.adviser.noteRefusal(s.Member) // it runs, so nobody is advised to continue without it
	if greet {
		vs.sendStatus(v, vs.reporter.role())
	}
}

// step takes a message of a process that is no peer. Only a visitor's announcements count.
func (vs *visitors) step(m *Message) {
	if v := vs.find(m.Status.Member); v != nil && m.Type == TypeStatus {
		v.alarmed, v.led = m.Role.State == StateAlarmed, m.Role.Leader != ""
		vs.hear(v, &m.Status)
	}
}

func (vs *visitors) drop(name string) {
	if i, found := slices.BinarySearch(vs.names, name); found {
		vs.all, vs.names = slices.Delete(vs.all, i, i+1), slices.Delete(slices.Clone(vs.names), i, i+1)
	}
}

// review forgets a visitor that is silent or has become a contact, and raises the alarm for an old store
// that needs an operator or keeps serving. If a connected visitor has become a contact, review returns its
// status, and the caller must treat it as a new connection.
func (vs *visitors) review(name string) (status Status, promoted bool) {
	switch v := vs.find(name); {
	case v == nil:
	case vs.members.peer(name) != nil:
		status, promoted = v.status, v.connected
		vs.drop(name)
	case vs.now > v.seenAt+vs.retry(visitPatience):
		vs.drop(name)
	case v.led && vs.members.secededFrom(v.status.Lineage):
		vs.alarms.raiseSecession(v.status.Lineage)
	case v.alarmed && !v.status.Frozen() && vs.local.foundingOf(v.status.Lineage) >= 0:
		vs.alarms.raise("outsider/"+name, fmt.Sprintf("%s is not in the member list and is running in lineage %s, which this cluster has replaced; it may have acknowledged writes that this cluster does not have",
			name, v.status.Lineage), exportAdvice(name))
	}
	return status, promoted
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
	m := Message{Type: TypeStatus, Status: vs.local.Status, Role: role, Successor: vs.members.successorOf(v.status.Lineage, name)}
	vs.effects.Messages = append(vs.effects.Messages, Envelope{To: name, Message: m})
}
