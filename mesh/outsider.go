package mesh

import (
	"fmt"
	"slices"
)

// maxOutsiders bounds the outsiders that a member remembers and announces.
const maxOutsiders = 16

// Outsider says that a process of this cluster, which is no contact, tried to connect with that
// status. If it holds newer data than every listed node, these found nothing until an operator
// names it absent. If it holds another lineage, it becomes one of the Visitors (rule P10).
func (c *Core) Outsider(status Status) {
	name := status.Member
	if c.finished || status.check() != nil || status.Blank() || name == c.options.Self || slices.Contains(c.members.contacts, name) {
		return
	}
	c.visitors.invite(&status)
	c.visitors.noteOutsider(&status)
	c.act()
}

// noteOutsider remembers an outsider's status, and raises an alarm if this store's log lacks its lineage.
// A lineage from before a restore counts as lacking, because no rule stops it (rule P12).
func (vs *visitors) noteOutsider(s *Status) {
	if vs.members.rememberOutsider(s) {
		vs.announcer.hurry()
	}
	if i := vs.local.foundingOf(s.Lineage); vs.local.Blank() || i >= 0 && !crossesRestore(vs.local.Foundings[i+1:]) {
		return
	}
	remedy := exportAdvice(s.Member)
	if slices.Contains(appendNames(nil, &s.Configuration), vs.options.Self) {
		remedy = fmt.Sprintf("it counts this node as a member of its cluster; to keep that cluster, give every node its member list and follow the alarm that then appears; to keep this cluster, %s", remedy)
	}
	vs.alarms.raise("outsider/"+s.Member, fmt.Sprintf("%s is not in the member list and is running with data that this cluster does not have: lineage %s up to index %d",
		s.Member, s.Lineage, s.LastIndex), remedy)
}

// rememberOutsider keeps the last status of an outsider, and reports whether the outsider is new.
// The oldest one gives way.
func (l *memberList) rememberOutsider(status *Status) bool {
	if i := slices.IndexFunc(l.outsiders, func(s Status) bool { return s.Member == status.Member }); i >= 0 {
		l.outsiders[i] = *status
		return false
	}
	l.outsiders = append(l.outsiders[max(0, len(l.outsiders)+1-maxOutsiders):], *status)
	return true
}

// newerOutsiders lists the processes outside this node's list that hold newer data than this node
// and every listed node that it is connected with, except for those named absent.
func (l *memberList) newerOutsiders(without []string) (names []string) {
	consider := func(s *Status) {
		matches := func(p *peer) bool {
			return p.connected && l.lists(p.name) && !slices.Contains(without, p.name) && !isNewer(s, &p.status)
		}
		if len(names) < maxOutsiders && !l.lists(s.Member) && isNewer(s, &l.local.Status) && !slices.ContainsFunc(l.peers, matches) {
			names = append(names, s.Member)
		}
	}
	for i := range l.outsiders {
		consider(&l.outsiders[i])
	}
	for _, p := range l.peers {
		consider(&p.status)
	}
	return names
}

// awaitedOutsiders lists the processes outside this node's list that a founding must wait for: those
// with newer data, and the leaving members that have not sent a status, which may have newer data.
func (l *memberList) awaitedOutsiders(without []string) []string {
	names := l.newerOutsiders(without)
	for _, name := range l.local.Leaving {
		if l.unheardLeaver(name) && len(names) < maxOutsiders && !slices.Contains(names, name) && !l.off.leaving {
			names = append(names, name)
		}
	}
	return names
}

// unheardLeaver reports whether a member is marked as leaving, and has not sent a status over a
// current connection.
func (l *memberList) unheardLeaver(name string) bool {
	p := l.peer(name)
	return slices.Contains(l.local.Leaving, name) && p != nil && !(p.connected && p.introduced)
}

// outsidersWithData lists the outsiders that this node or a listed one waits for.
func (l *memberList) outsidersWithData(without []string) []string {
	if l.off.outsiders {
		return nil
	}
	names := l.awaitedOutsiders(without)
	for _, p := range l.peers {
		if l.lists(p.name) {
			names = append(names, p.outsiders...)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == l.self || l.lists(name) })
}

// former lists, by name, those that this node's list lacks and no operator named absent: the
// members in the logs of these stores, and the outsiders with newer data (rule P10). A founding
// does not ask them, so they might go on under another list, or hold the newest entries.
func (l *memberList) former(view []*Status, without []string) []string {
	var names []string
	for _, s := range view {
		if !l.off.formerMembers {
			names = appendNames(names, &s.Configuration)
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == l.self || l.lists(name) })
	names = append(names, l.outsidersWithData(without)...)
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return slices.Contains(without, name) })
}
