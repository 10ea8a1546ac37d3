package mesh

import (
	"fmt"
	"slices"

	"holdfast/protocol"
)

// maxOutsiders bounds the outsiders that a member remembers and announces.
const maxOutsiders = 16

// Outsider says that a process of this cluster, which is no contact, tried to connect with that
// status. If it holds newer data than every listed node, these found nothing until an operator
// names it absent (rule P10).
func (c *Core) Outsider(status Status) {
	name := status.Member
	if c.finished || status.check() != nil || status.Blank() || name == c.options.Self || slices.Contains(c.contacts, name) {
		return
	}
	c.rememberOutsider(&status)
	known := slices.ContainsFunc(c.local.Foundings, func(f protocol.Founding) bool { return protocol.Lineage(f.Attempt) == status.Lineage })
	if !c.local.Blank() && !known {
		c.alarm("outsider/"+name, fmt.Sprintf("%s is not in the member list and is running with data that this cluster does not have: lineage %s up to index %d",
			name, status.Lineage, status.LastIndex),
			fmt.Sprintf("stop %s; to keep its messages, run `holdfast inspect --store DIR --export FILE` there and then `holdfast import --add --file FILE`", name))
	}
	c.act()
}

// rememberOutsider keeps the last status of an outsider. The oldest one gives way.
func (c *Core) rememberOutsider(status *Status) {
	if i := slices.IndexFunc(c.outsiders, func(s Status) bool { return s.Member == status.Member }); i >= 0 {
		c.outsiders[i] = *status
		return
	}
	c.outsiders = append(c.outsiders[max(0, len(c.outsiders)+1-maxOutsiders):], *status)
	c.announceAt = 0
}

// newerOutsiders lists the processes outside this node's list that hold newer data than this node
// and every listed node that it is connected with.
func (c *Core) newerOutsiders() (names []string) {
	consider := func(s *Status) {
		matches := func(p *peer) bool { return p.connected && c.lists(p.name) && !isNewer(s, &p.status) }
		if len(names) < maxOutsiders && !c.lists(s.Member) && isNewer(s, &c.local.Status) && !slices.ContainsFunc(c.peers, matches) {
			names = append(names, s.Member)
		}
	}
	for i := range c.outsiders {
		consider(&c.outsiders[i])
	}
	for _, p := range c.peers {
		consider(&p.status)
	}
	return names
}

// outsidersWithData lists the outsiders with newer data that this node or a listed one knows of.
func (c *Core) outsidersWithData() []string {
	if c.off.outsiders {
		return nil
	}
	names := c.newerOutsiders()
	for _, p := range c.peers {
		if c.lists(p.name) {
			names = append(names, p.outsiders...)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == c.options.Self || c.lists(name) })
}

// listening reports whether this blank store has not been reachable for long enough to be
// sure that no outsider is dialling it.
func (c *Core) listening() bool {
	return c.local.Blank() && len(c.list()) > 1 && c.now < uint64(c.options.ListenTicks)
}

// allListened reports whether every member has given outsiders time to connect.
func (c *Core) allListened() bool {
	return c.options.ListenTicks == 0 ||
		!c.listening() && !slices.ContainsFunc(c.peers, func(p *peer) bool { return c.lists(p.name) && (!p.introduced || p.listening) })
}
