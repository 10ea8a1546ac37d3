package mesh

import (
	"slices"

	"holdfast/protocol"
)

// This file and relist.go are rule P11. Three sets of names occur in it:
//
//   - The list is what this node's configuration file names. A reload changes it.
//   - The members, M, are what the newest configuration of the log names.
//   - The contacts are the processes that this node connects with: its list, its members, and
//     the members of a newer log that one of those holds.

// list returns the names in this node's file, sorted. It lacks this node if the node is to leave.
func (c *Core) list() []string {
	if len(c.local.Listed) > 0 {
		return c.local.Listed
	}
	return c.options.Members
}

// listOf returns the names in a peer's file. A status without a list agrees with this node.
func (c *Core) listOf(p *peer) []string {
	if len(p.status.Listed) > 0 {
		return p.status.Listed
	}
	return c.list()
}

func (c *Core) lists(name string) bool { return slices.Contains(c.list(), name) }

// Members returns M, sorted. The caller must not change it.
func (c *Core) Members() []string { return c.members }

// Contacts returns the other processes that the owner has to connect with, sorted. The caller must
// not change it. The slice stays the same one for as long as the names do.
func (c *Core) Contacts() []string { return c.contacts }

// MemberCount is the number of members of which a majority must store a batch (rule P2). A leader
// that sees a rival lineage counts all that its file lists. So a node that ran alone, and is then
// given the list of a working cluster, stops acknowledging.
func (c *Core) MemberCount() int {
	if c.lead.rivalled {
		return max(len(c.members), len(c.list()))
	}
	return len(c.members)
}

func (c *Core) majority() int { return c.MemberCount()/2 + 1 }

// reviewMembers derives the members and the contacts anew, and keeps a peer for each contact.
func (c *Core) reviewMembers() {
	var room [16]string // so that a review without a change allocates nothing
	names := room[:0]
	switch configuration := &c.local.Configuration; {
	case c.local.Blank():
		names = append(append(names, c.list()...), c.options.Self)
	case len(configuration.Members) == 0: // the log has not recorded M yet
		names = appendNames(append(names, c.options.Members...), configuration)
	default:
		names = appendNames(names, configuration)
	}
	c.members = renewed(c.members, names)

	// A voter that is being removed stays a contact until its removal is committed.
	names = appendNames(append(names, c.list()...), &c.local.InForce)
	direct := len(names)
	for _, p := range c.peers {
		if p.connected && slices.Contains(names[:direct], p.name) && isNewer(&p.status, &c.local.Status) {
			names = appendNames(names, &p.status.Configuration)
		}
	}
	c.contacts = renewed(c.contacts, slices.DeleteFunc(names, func(name string) bool { return name == c.options.Self }))
	for _, name := range c.contacts {
		if c.peer(name) == nil {
			at := 0
			for at < len(c.peers) && c.peers[at].name < name {
				at++
			}
			c.peers = slices.Insert(c.peers, at, &peer{name: name, lostAt: c.now})
		}
	}
	for _, p := range c.peers {
		p.member = slices.Contains(c.members, p.name)
	}
}

// dropFormerPeers forgets the peers that are neither contacts nor connected. What they held is
// remembered as that of an outsider.
func (c *Core) dropFormerPeers() {
	c.peers = slices.DeleteFunc(c.peers, func(p *peer) bool {
		former := !p.connected && !slices.Contains(c.contacts, p.name) && (c.stage == nil || c.stage.From != p.name)
		if former && !p.status.Blank() {
			c.rememberOutsider(&p.status)
		}
		return former
	})
}

// appendNames appends the names of a configuration's members and voters.
func appendNames(names []string, configuration *protocol.Configuration) []string {
	names = append(names, configuration.Members...)
	for _, v := range configuration.Voters {
		names = append(names, v.Name)
	}
	return names
}

// renewed returns the set of names, sorted. It returns old itself if that is the same set.
func renewed(old, names []string) []string {
	lacking := slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(old, name) })
	if !lacking && !slices.ContainsFunc(old, func(name string) bool { return !slices.Contains(names, name) }) {
		return old
	}
	fresh := slices.Clone(names)
	slices.Sort(fresh)
	return slices.Clip(slices.Compact(fresh))
}

// isNewer reports whether a holds a later lineage than b, or a log of the same lineage that ranks
// higher. Every lineage is later than that of a blank store.
func isNewer(a, b *Status) bool {
	if a.Lineage != b.Lineage {
		return a.Lineage.Epoch > b.Lineage.Epoch
	}
	return a.compareLogs(b) > 0
}
