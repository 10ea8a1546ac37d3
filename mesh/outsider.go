package mesh

import (
	"fmt"
	"slices"
)

// maxOutsiders bounds the outsiders that a member remembers and announces.
const maxOutsiders = 16

// Outsider says that a process of this cluster, which is no contact, tried to connect with that
// status. If it holds newer data than every listed node, these found nothing until an operator
// names it absent (rule P10).
func (c *Core) Outsider(status Status) {
	name := status.Member
	if c.finished || status.check() != nil || status.Blank() || name == c.options.Self || slices.Contains(c.members.contacts, name) {
		return
	}
	if c.members.rememberOutsider(&status) {
		c.announceAt = 0
	}
	if !c.local.Blank() && c.local.foundingOf(status.Lineage) < 0 {
		c.reporter.alarm("outsider/"+name, fmt.Sprintf("%s is not in the member list and is running with data that this cluster does not have: lineage %s up to index %d",
			name, status.Lineage, status.LastIndex),
			fmt.Sprintf("stop %s; to keep its messages, run `holdfast inspect --store DIR --export FILE` there and then `holdfast import --add --file FILE`", name))
	}
	c.act()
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
// and every listed node that it is connected with.
func (l *memberList) newerOutsiders() (names []string) {
	consider := func(s *Status) {
		matches := func(p *peer) bool { return p.connected && l.lists(p.name) && !isNewer(s, &p.status) }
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

// outsidersWithData lists the outsiders with newer data that this node or a listed one knows of.
func (l *memberList) outsidersWithData() []string {
	if l.off.outsiders {
		return nil
	}
	names := l.newerOutsiders()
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
	names = append(names, l.outsidersWithData()...)
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return slices.Contains(without, name) })
}
