package mesh

import (
	"fmt"
	"slices"

	"holdfast/protocol"
)

// maxOutsiders bounds the outsiders that a member remembers and announces.
const maxOutsiders = 16

// Outsider says that a process of this cluster, whose name is not in M, tried to connect with
// that status. If it holds a lineage, blank members are not a new cluster (rule P10): they
// found none until an operator names it absent.
func (c *Core) Outsider(status Status) {
	name := status.Member
	if c.finished || status.check() != nil || status.Blank() || slices.Contains(c.options.Members, name) {
		return
	}
	if !slices.Contains(c.outsiders, name) && len(c.outsiders) < maxOutsiders {
		c.outsiders = append(slices.Clip(c.outsiders), name)
		c.announceAt = 0
	}
	known := slices.ContainsFunc(c.local.Foundings, func(f protocol.Founding) bool { return protocol.Lineage(f.Attempt) == status.Lineage })
	if !c.local.Blank() && !known {
		c.alarm("outsider/"+name, fmt.Sprintf("%s is not in the member list and is running with data that this cluster does not have: lineage %s up to index %d",
			name, status.Lineage, status.LastIndex),
			fmt.Sprintf("stop %s; to keep its messages, run `holdfast inspect --store DIR --export FILE` there and then `holdfast import --add --file FILE`", name))
	}
	c.act()
}

// outsidersWithData lists the outsiders that this member or a linked one has heard from.
func (c *Core) outsidersWithData() []string {
	names := slices.Clone(c.outsiders)
	for _, p := range c.peers {
		names = append(names, p.outsiders...)
	}
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(c.options.Members, name) })
}

// listening reports whether this blank store has not been reachable for long enough to be
// sure that no outsider is dialling it.
func (c *Core) listening() bool {
	return c.local.Blank() && len(c.peers) > 0 && c.now < uint64(c.options.ListenTicks)
}

// allListened reports whether every member has given outsiders time to connect.
func (c *Core) allListened() bool {
	return c.options.ListenTicks == 0 ||
		!c.listening() && !slices.ContainsFunc(c.peers, func(p *peer) bool { return !p.introduced || p.listening })
}
