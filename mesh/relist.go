package mesh

import (
	"fmt"
	"slices"
	"strings"
)

// votes reports whether a peer is connected with a store that votes in this lineage.
func (l *memberList) votes(p *peer) bool {
	return p.connected && l.holds(p) && l.local.Configuration.Contains(p.status.Voter())
}

// agreedList returns the list that M is to become, or nil if there is none (rule P11). A majority
// of the voters has that list in its file, and so has every connected voter that the list names.
func (l *memberList) agreedList() []string {
	if l.agreeOn(l.list()) {
		return l.list()
	}
	for _, p := range l.peers {
		if l.votes(p) && l.agreeOn(l.listOf(p)) {
			return l.listOf(p)
		}
	}
	return nil
}

func (l *memberList) agreeOn(list []string) bool {
	if l.off.agreement {
		return true
	}
	agreeing := 0
	if slices.Equal(l.list(), list) {
		agreeing++
	} else if slices.Contains(list, l.self) {
		return false
	}
	for _, p := range l.peers {
		switch {
		case !l.votes(p):
		case slices.Equal(l.listOf(p), list):
			agreeing++
		case slices.Contains(list, p.name):
			return false
		}
	}
	return agreeing >= l.local.Configuration.Majority()
}

// goal returns the list towards which this leader changes M, or nil. A leader never removes itself,
// so a leader that the list lacks changes nothing, and hands over.
func (l *memberList) goal() []string {
	if !l.lists(l.self) || !l.agreeOn(l.list()) {
		return nil
	}
	return l.list()
}

// admits reports whether this leader brings a peer into the lineage: the peer is a member, or the
// goal names it and is in its file.
func (l *memberList) admits(p *peer) bool {
	return p.member || l.lists(p.name) && slices.Equal(l.listOf(p), l.goal())
}

// heirs returns the voters that the agreed list names, if that list lacks this node.
func (l *memberList) heirs() (names []string) {
	if list := l.agreedList(); !slices.Contains(list, l.self) {
		for _, p := range l.peers {
			if l.votes(p) && slices.Contains(list, p.name) {
				names = append(names, p.name)
			}
		}
	}
	return names
}

// membersWith returns M with the name, for a configuration that adds a voter or removes a lost
// store. It is nil, which keeps the members of the log, unless the files agree.
func (l *memberList) membersWith(name string) []string {
	if l.goal() == nil {
		return nil
	}
	return renewed(nil, append(slices.Clone(l.names), name))
}

// membersWithout returns M without the name.
func (l *memberList) membersWithout(name string) []string {
	return slices.DeleteFunc(slices.Clone(l.names), func(member string) bool { return member == name })
}

// surplus returns a member that the goal lacks, if M is larger than the goal, or else nil. So a
// member that is replaced leaves only after its successor votes. Members that store nothing go
// first. One that does store goes only if the rest can acknowledge without it.
func (l *memberList) surplus() (leaving *peer) {
	if len(l.names) <= len(l.list()) || l.goal() == nil {
		return nil
	}
	storing := 1
	for _, p := range l.peers {
		stores := l.stores(p)
		if stores {
			storing++
		}
		if p.member && !l.lists(p.name) && (leaving == nil || !stores) {
			leaving = p
		}
	}
	if leaving != nil && l.stores(leaving) && storing-1 <= (len(l.names)-1)/2 {
		return nil
	}
	return leaving
}

// stores reports whether a peer is a voter that keeps up with this leader.
func (l *memberList) stores(p *peer) bool {
	f, _ := l.local.follower(p.status.Voter())
	return l.votes(p) && f.CaughtUp
}

// excludedBy returns a peer that follows a leader, and whose newer log does not name this node as a
// member. This node was then removed, or has not been added yet. It prefers a peer whose list lacks this
// node too, because other removed members may have kept their old lists.
func (l *memberList) excludedBy() (found *peer) {
	for _, p := range l.peers {
		configuration := &p.status.Configuration
		_, votes := configuration.Store(l.self)
		recorded := len(configuration.Members) > 0
		switch {
		case !isNewer(&p.status, &l.local.Status) || votes || slices.Contains(configuration.Members, l.self):
		case found != nil && !slices.Contains(l.listOf(found), l.self):
		case l.local.Blank() && p.role.Leader != "" && (recorded || !slices.Equal(l.listOf(p), l.list())):
			found = p
		case recorded && p.status.Lineage == l.local.Lineage:
			found = p
		}
	}
	return found
}

// Removed reports whether this node was a member, has been removed, and is not about to be added again.
func (c *Core) Removed() bool {
	if c.local.Blank() || c.leader() != "" {
		return false
	}
	p := c.members.excludedBy()
	return p != nil && !(c.members.lists(c.options.Self) && slices.Contains(c.members.listOf(p), c.options.Self))
}

// outside is the situation of a node that excludedBy finds to be no member.
func (l *memberList) outside() (State, string, string) {
	const stop = "stop this node; or, to make it a member, add it to the member list of every node and reload them"
	reason := "this node is not a member of the cluster: "
	if !l.local.Blank() {
		reason += "it was removed, and "
	}
	switch p := l.excludedBy(); {
	case !slices.Contains(l.listOf(p), l.self):
		return StateWaiting, reason + fmt.Sprintf("the member list of %s names %s", p.name, list(l.listOf(p))), stop
	case !l.lists(l.self):
		return StateWaiting, reason + "its own member list names " + list(l.list()), stop
	}
	return StateWaiting, reason + "it is waiting for the leader to add it", "use the same names in the member list of every node, and reload the nodes"
}

// describeLists says which of this node and the connected peers have which list.
func (l *memberList) describeLists() (text string, differ bool) {
	lists, holders := [][]string{l.list()}, [][]string{{l.self}}
	for _, p := range l.peers {
		if !p.connected || !p.member && !l.lists(p.name) {
			continue
		}
		i := slices.IndexFunc(lists, func(names []string) bool { return slices.Equal(names, l.listOf(p)) })
		if i < 0 {
			i, lists, holders = len(lists), append(lists, l.listOf(p)), append(holders, nil)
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
func (l *memberList) listChange() string {
	files, differ := l.describeLists()
	settled := !differ && slices.Equal(l.names, l.list())
	switch {
	case l.local.Blank():
		return files
	case settled && len(l.local.Leaving) > 0 && !l.local.ChangePending:
		return fmt.Sprintf("the change is complete; stop %s, remove the entries with `leaving = true` from every file, and reload the nodes", list(l.local.Leaving))
	case settled && len(l.local.Leaving) == 0:
		return ""
	}
	parts := []string{fmt.Sprintf("the members are [%s]", strings.Join(l.names, " "))}
	if differ {
		parts = append(parts, files)
	}
	agreed := l.agreedList()
	var awaited []string
	for _, name := range agreed {
		if !slices.Contains(l.names, name) {
			awaited = append(awaited, name)
		}
	}
	switch {
	case settled:
		parts = append(parts, "waiting for a majority to store the last step")
	case agreed == nil || slices.Equal(agreed, l.names):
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
