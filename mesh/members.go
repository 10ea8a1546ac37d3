package mesh

import (
	"slices"

	"holdfast/protocol"
)

// This file and relist.go are rule P11. Three sets of names occur in it:
//
//   - The list is what this node's configuration file names. A reload changes it.
//   - The members, M, are what the newest configuration of the log names.
//   - The contacts are the processes that this node connects with: its list, the members that
//     its file marks as leaving, its members, and the members of a newer log that one of those holds.

// memberList knows these three sets, and what every other process last said of its store. It answers
// questions about them. It has no clock and no effects: the parts act on the answers.
type memberList struct {
	self    string
	initial []string // the list at the start, sorted
	// local and off are the env's. The memberList only reads them.
	local *Local
	off   *switches

	archive Archive // this member's, as the restorer describes it to the peers
	record  Record  // this member's while its store is blank

	// names is M, and contacts are the names to connect with. Neither is changed in place.
	names, contacts []string
	peers           []*peer // the contacts, and former ones that are still connected, by name
	// outsiders are processes that hold a lineage and that this node does not connect with.
	outsiders []Status
	wholeList bool // see countWholeList
}

// count is the number of members of which a majority must store a batch (rule P2).
func (l *memberList) count() int {
	if l.wholeList {
		return max(len(l.names), len(l.list()))
	}
	return len(l.names)
}

func (l *memberList) majority() int { return l.count()/2 + 1 }

// countWholeList sets whether count is at least the length of the list. A leader asks for that while
// it sees a rival lineage.
func (l *memberList) countWholeList(whole bool) { l.wholeList = whole }

// list returns the names in this node's file, sorted. It lacks this node if the node is to leave.
func (l *memberList) list() []string {
	if len(l.local.Listed) > 0 {
		return l.local.Listed
	}
	return l.initial
}

// listOf returns the names in a peer's file. A status without a list agrees with this node.
func (l *memberList) listOf(p *peer) []string {
	if len(p.status.Listed) > 0 {
		return p.status.Listed
	}
	return l.list()
}

func (l *memberList) lists(name string) bool { return slices.Contains(l.list(), name) }

// review derives the members and the contacts anew, and keeps a peer for each contact.
func (l *memberList) review(now uint64) {
	var room [16]string // so that a review without a change allocates nothing
	names := room[:0]
	switch configuration := &l.local.Configuration; {
	case l.local.Blank():
		names = append(append(names, l.list()...), l.self)
	case len(configuration.Members) == 0 && !l.editedBeforeStart(): // the log has not recorded M yet
		names = appendNames(append(names, l.initial...), configuration)
	default:
		names = appendNames(names, configuration)
	}
	l.names = renewed(l.names, names)

	// A voter that is being removed stays a contact until its removal is committed.
	names = appendNames(append(names, l.list()...), &l.local.InForce)
	names = append(names, l.local.Leaving...)
	direct := len(names)
	for _, p := range l.peers {
		if p.connected && slices.Contains(names[:direct], p.name) && isNewer(&p.status, &l.local.Status) {
			names = appendNames(names, &p.status.Configuration)
		}
	}
	l.contacts = renewed(l.contacts, slices.DeleteFunc(names, func(name string) bool { return name == l.self }))
	for _, name := range l.contacts {
		if l.peer(name) == nil {
			at := 0
			for at < len(l.peers) && l.peers[at].name < name {
				at++
			}
			l.peers = slices.Insert(l.peers, at, &peer{name: name, lostAt: now})
		}
	}
	for _, p := range l.peers {
		p.member = slices.Contains(l.names, p.name)
	}
}

// editedBeforeStart reports whether the list at the start lacks a voter. It is then a list that M is
// to become, and its new names are not members yet.
func (l *memberList) editedBeforeStart() bool {
	return !l.off.votersAsMembers && slices.ContainsFunc(l.local.Configuration.Voters, func(v protocol.Voter) bool {
		return !v.IsBackup() && !slices.Contains(l.initial, v.Name)
	})
}

// sameMembers reports whether a peer's store has the same M as this store, as far as its status shows.
func (l *memberList) sameMembers(p *peer) bool {
	names := appendNames(nil, &p.status.Configuration)
	if len(p.status.Configuration.Members) == 0 {
		names = append(names, l.listOf(p)...)
	}
	return slices.Equal(renewed(l.names, names), l.names)
}

// dropFormerPeers forgets the peers that are neither contacts nor connected, except for the sender
// of a snapshot. What they held is remembered as that of an outsider. It reports whether there is a
// new outsider.
func (l *memberList) dropFormerPeers(sender string) (newOutsider bool) {
	l.peers = slices.DeleteFunc(l.peers, func(p *peer) bool {
		former := !p.connected && !slices.Contains(l.contacts, p.name) && p.name != sender
		if former && !p.status.Blank() {
			newOutsider = l.rememberOutsider(&p.status) || newOutsider
		}
		return former
	})
	return newOutsider
}

// appendNames appends the names of a configuration's members and voters.
func appendNames(names []string, configuration *protocol.Configuration) []string {
	names = append(names, configuration.Members...)
	for _, v := range configuration.Voters {
		if !v.IsBackup() {
			names = append(names, v.Name)
		}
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
