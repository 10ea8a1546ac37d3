package mesh

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/protocol"
)

// This file says why a member is not connected. No rule depends on it.

// Outage is what the owner knows about a member that is not connected.
type Outage struct {
	// Address is the member's mesh address, and OwnAddress is this node's. Either may be empty.
	Address, OwnAddress string
	// DialError says why this node's last dial failed, or is "".
	DialError string
	// A link needs a connection in each direction. Incoming and Outgoing say which of them is up.
	Incoming, Outgoing bool
	// Witness is a connected member that has a link to it, or "".
	Witness string
	// Routed is true if its NATS server has a route to this node's.
	Routed bool
}

// Signs of life outlast a member that has vanished: on the mesh for up to linkLingerSeconds, and on a
// route for up to routeLingerSeconds.
const (
	linkLingerSeconds  = 4
	routeLingerSeconds = 15
)

// SetOutage reports what the owner knows about a member that is not connected. It only affects advice:
// nobody is told to start a running member, or to continue without it. Other names are ignored.
func (c *Core) SetOutage(name string, outage Outage) { c.adviser.noteOutage(name, outage) }

func (ad *adviser) noteOutage(name string, outage Outage) {
	if p := ad.members.peer(name); p != nil && !p.connected {
		if p.outage = outage; ad.signOfLife(name) != "" {
			p.aliveAt = ad.now
		}
	}
}

// signOfLife says how this node knows that a member runs although it is not connected, or returns "".
func (ad *adviser) signOfLife(name string) string {
	p := ad.members.peer(name)
	if p == nil || p.connected {
		return ""
	}
	lostFor := func(seconds int) bool { return ad.now-p.lostAt >= uint64(seconds*ad.options.SecondTicks) }
	switch follower, o := ad.followerOf(name), &p.outage; {
	case !lostFor(linkLingerSeconds):
	case o.Incoming:
		return "it connects to this node"
	case o.Outgoing:
		return "it accepts this node's connection"
	case o.Witness != "" || follower != "":
		return max(o.Witness, follower) + " is connected to it"
	case o.Routed && (!p.seen || lostFor(routeLingerSeconds)):
		return "its NATS server has a route to this node"
	}
	return ""
}

// followerOf returns a connected member that follows the named leader, or "".
func (ad *adviser) followerOf(leader string) string {
	for _, p := range ad.members.peers {
		if p.connected && p.role.Leader == leader {
			return p.name
		}
	}
	return ""
}

// ranLately reports whether a member that is not connected has given a sign of life, or has been
// refused, within the last AdviseTicks.
func (ad *adviser) ranLately(name string) bool {
	p := ad.members.peer(name)
	return ad.refusedLately(name) || ad.signOfLife(name) != "" || p != nil && p.aliveAt > p.lostAt && ad.now-p.aliveAt < uint64(ad.options.AdviseTicks)
}

// unreachableLeader returns a member that others follow, and to which this node has no link, or "".
func (ad *adviser) unreachableLeader() string {
	for _, p := range ad.members.peers {
		if ad.followerOf(p.name) != "" && ad.signOfLife(p.name) != "" && !ad.refusedLately(p.name) {
			return p.name
		}
	}
	return ""
}

// describeOutage returns why a member is not connected, and the remedy.
func (ad *adviser) describeOutage(p *peer) (reason, remedy string) {
	reason = fmt.Sprintf("its connection was lost %s ago", ad.seconds(ad.now-p.lostAt))
	if !p.seen {
		reason = fmt.Sprintf("not seen since %s opened its store %s ago", ad.options.Self, ad.seconds(ad.now))
	}
	remedy = "start it and check that its mesh address is reachable"
	if sign := ad.signOfLife(p.name); sign != "" {
		reason, remedy = fmt.Sprintf("%s is running (%s), but has no mesh link to %s", p.name, sign, ad.options.Self), ad.repairLink(p.name)
	} else if ad.declaredGone(p.name) {
		return "`holdfast found --without` has declared it gone", ad.replaceOrDelist(ad.declaredGone)
	}
	return sentence(reason, p.outage.DialError), remedy
}

// repairLink is the advice for a member that runs and is not connected.
func (ad *adviser) repairLink(name string) string {
	self, o := ad.options.Self, &ad.members.peer(name).outage
	switch {
	case o.Incoming:
		return fmt.Sprintf("check that the firewall and cluster.listen let %s reach the mesh address of %s", self, withAddress(name, o.Address))
	case o.Outgoing:
		return fmt.Sprintf("check that the firewall and cluster.listen let %s reach the mesh address of %s", name, withAddress(self, o.OwnAddress))
	}
	return fmt.Sprintf("check that the firewall lets %s and %s reach each other's mesh addresses", withAddress(min(self, name), o.addressOf(self < name)), withAddress(max(self, name), o.addressOf(self > name)))
}

func (o *Outage) addressOf(own bool) string {
	if own {
		return o.OwnAddress
	}
	return o.Address
}

func withAddress(name, address string) string {
	if address == "" {
		return name
	}
	return name + " (" + address + ")"
}

// declaredGone reports whether an operator founded this lineage without a member, which has not come
// back since.
func (ad *adviser) declaredGone(name string) bool {
	var last protocol.Founding
	if n := len(ad.local.Foundings); n > 0 {
		last = ad.local.Foundings[n-1]
	}
	_, votes := ad.local.Configuration.Store(name)
	p := ad.members.peer(name)
	return p != nil && !p.connected && !votes && ad.members.lists(name) && slices.Contains(strings.Split(last.Loss.Absent, ","), name) && !ad.ranLately(name)
}

// replaceOrDelist is the advice for the listed members that are gone for good.
func (ad *adviser) replaceOrDelist(isGone func(name string) bool) string {
	staying := slices.DeleteFunc(slices.Clone(ad.members.list()), isGone)
	gone := slices.DeleteFunc(slices.Clone(ad.members.list()), func(name string) bool { return !isGone(name) })
	entries, replacements := "entries", "new nodes with these names and empty stores"
	if len(gone) == 1 {
		entries, replacements = "entry", "a new node with that name and an empty store"
	}
	return fmt.Sprintf("delete the %s of %s from the member list on %s, and reload there; or start %s", entries, list(gone), list(staying), replacements)
}
