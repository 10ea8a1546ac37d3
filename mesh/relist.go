package mesh

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/protocol"
)

// handoverSeconds is how long a new leader removes no connected member. That member may be the
// previous leader, which still has to pass on the requests of its clients.
const handoverSeconds = 2

// votes reports whether a peer is connected with a store that votes in this lineage.
func (c *Core) votes(p *peer) bool {
	return p.connected && c.holds(p) && c.local.Configuration.Contains(p.status.Voter())
}

// agreedList returns the list that M is to become, or nil if there is none (rule P11). A majority
// of the voters has that list in its file, and so has every connected voter that the list names.
func (c *Core) agreedList() []string {
	if c.agreeOn(c.list()) {
		return c.list()
	}
	for _, p := range c.peers {
		if c.votes(p) && c.agreeOn(c.listOf(p)) {
			return c.listOf(p)
		}
	}
	return nil
}

func (c *Core) agreeOn(list []string) bool {
	if c.off.agreement {
		return true
	}
	agreeing := 0
	if slices.Equal(c.list(), list) {
		agreeing++
	} else if slices.Contains(list, c.options.Self) {
		return false
	}
	for _, p := range c.peers {
		switch {
		case !c.votes(p):
		case slices.Equal(c.listOf(p), list):
			agreeing++
		case slices.Contains(list, p.name):
			return false
		}
	}
	return agreeing >= c.local.Configuration.Majority()
}

// goal returns the list towards which this leader changes M, or nil. A leader never removes itself,
// so a leader that the list lacks changes nothing, and hands over.
func (c *Core) goal() []string {
	if !c.lists(c.options.Self) || !c.agreeOn(c.list()) {
		return nil
	}
	return c.list()
}

// admits reports whether this leader brings a peer into the lineage: the peer is a member, or the
// goal names it and is in its file.
func (c *Core) admits(p *peer) bool {
	return p.member || c.lists(p.name) && slices.Equal(c.listOf(p), c.goal())
}

// Heirs returns the voters to which this leader has to hand over, because the agreed list lacks
// it. It is empty at all other times.
func (c *Core) Heirs() (names []string) {
	if !c.local.leads() {
		return nil
	}
	if list := c.agreedList(); !slices.Contains(list, c.options.Self) {
		for _, p := range c.peers {
			if c.votes(p) && slices.Contains(list, p.name) {
				names = append(names, p.name)
			}
		}
	}
	return names
}

// membersWith returns M with the name, for a configuration that adds a voter or removes a lost
// store. It is nil, which keeps the members of the log, unless the files agree.
func (c *Core) membersWith(name string) []string {
	if c.goal() == nil {
		return nil
	}
	return renewed(nil, append(slices.Clone(c.members), name))
}

// removeSurplus proposes to remove a member that the goal lacks, if M is larger than the goal. So a
// member that is replaced leaves only after its successor votes. Members that store nothing go
// first. One that does store goes only if the rest can acknowledge without it. Nobody goes while a
// rival lineage lives, because both lineages might then have a majority of their members.
func (c *Core) removeSurplus() bool {
	if len(c.members) <= len(c.list()) || c.lead.rivalled || c.goal() == nil {
		return false
	}
	var leaving *peer
	storing := 1
	for _, p := range c.peers {
		stores := c.stores(p)
		if stores {
			storing++
		}
		if p.member && !c.lists(p.name) && (leaving == nil || !stores) {
			leaving = p
		}
	}
	if leaving == nil || leaving.connected && c.now < c.lead.removeAt || c.stores(leaving) && storing-1 <= (len(c.members)-1)/2 {
		return false
	}
	c.effects.Members = slices.DeleteFunc(slices.Clone(c.members), func(name string) bool { return name == leaving.name })
	if store, votes := c.local.Configuration.Store(leaving.name); votes {
		c.effects.Remove = &protocol.Voter{Name: leaving.name, Store: store}
	}
	c.proposed(Info, "removing a member: it is no longer in the member list", "member", leaving.name)
	return true
}

// stores reports whether a peer is a voter that keeps up with this leader.
func (c *Core) stores(p *peer) bool {
	f, _ := c.local.follower(p.status.Voter())
	return c.votes(p) && f.CaughtUp
}

// excludedBy returns a peer that follows a leader, and whose newer log does not name this node as a
// member. This node was then removed, or has not been added yet.
func (c *Core) excludedBy() *peer {
	for _, p := range c.peers {
		configuration := &p.status.Configuration
		_, votes := configuration.Store(c.options.Self)
		recorded := len(configuration.Members) > 0
		switch {
		case !isNewer(&p.status, &c.local.Status) || votes || slices.Contains(configuration.Members, c.options.Self):
		case c.local.Blank() && p.role.Leader != "" && (recorded || !slices.Equal(c.listOf(p), c.list())):
			return p
		case recorded && p.status.Lineage == c.local.Lineage:
			return p
		}
	}
	return nil
}

// outside is the situation of a node that is no member according to that peer.
func (c *Core) outside(p *peer) (State, string, string) {
	if !slices.Contains(c.listOf(p), c.options.Self) {
		return StateWaiting, fmt.Sprintf("this node is not a member of the cluster: the member list of %s names %s", p.name, list(c.listOf(p))),
			"stop this node; or, to make it a member, add it to the member list of every node and reload them"
	}
	return StateWaiting, "this node is not a member yet, and is waiting for the leader to add it",
		"use the same names in the member list of every node, and reload the nodes"
}

// describeLists says which of this node and the connected peers have which list.
func (c *Core) describeLists() (text string, differ bool) {
	lists, holders := [][]string{c.list()}, [][]string{{c.options.Self}}
	for _, p := range c.peers {
		if !p.connected || !p.member && !c.lists(p.name) {
			continue
		}
		i := slices.IndexFunc(lists, func(names []string) bool { return slices.Equal(names, c.listOf(p)) })
		if i < 0 {
			i, lists, holders = len(lists), append(lists, c.listOf(p)), append(holders, nil)
		}
		holders[i] = append(holders[i], p.name)
	}
	if len(lists) == 1 {
		return "", false
	}
	parts := make([]string, len(lists))
	for i := range lists {
		slices.Sort(holders[i])
		parts[i] = fmt.Sprintf("[%s] on %s", strings.Join(lists[i], " "), list(holders[i]))
	}
	return "the files differ: " + strings.Join(parts, ", "), true
}

// listChange says how the files differ from each other or from M, and what the change waits for.
// It is "" if they all agree.
func (c *Core) listChange() string {
	files, differ := c.describeLists()
	if c.local.Blank() || !differ && slices.Equal(c.members, c.list()) {
		return files
	}
	parts := []string{fmt.Sprintf("the members are [%s]", strings.Join(c.members, " "))}
	if differ {
		parts = append(parts, files)
	}
	agreed := c.agreedList()
	var awaited []string
	for _, name := range agreed {
		if !slices.Contains(c.members, name) {
			awaited = append(awaited, name)
		}
	}
	switch {
	case agreed == nil || slices.Equal(agreed, c.members):
		parts = append(parts, "a change begins when a majority of the voters and every running member that stays have reloaded the same list")
	case len(awaited) == len(agreed):
		parts = append(parts, "the new list must keep at least one member: replace the members in two steps")
	case len(awaited) > 0:
		parts = append(parts, fmt.Sprintf("waiting for %s to join with the list [%s]", list(awaited), strings.Join(agreed, " ")))
	default:
		parts = append(parts, fmt.Sprintf("changing them to [%s] as soon as a majority of those keeps up with the leader", strings.Join(agreed, " ")))
	}
	return strings.Join(parts, "; ")
}
