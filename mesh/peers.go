package mesh

import (
	"slices"
	"strings"

	"holdfast/protocol"
)

// peer is what is known of another member.
type peer struct {
	name      string
	member    bool // it is in M
	connected bool
	lostAt    uint64 // tick since which it is not connected; for words
	toldAt    uint64 // tick at which it said last how it is, or was connected; for words
	seen      bool   // status is valid; it is kept over a lost connection
	// refuted: an earlier process on its store had more; until its next connection
	// it counts as not connected. doubted: its last status was older than one before.
	refuted, doubted bool
	status           Status
	role             Role
	archive          Archive // valid while connected
	record           Record  // valid while connected
	offer            *offer  // valid while connected
	question         question
	// asked is a founder's request to confirm that is not answered yet, because
	// this store does not see a member as the founder does; it came at askedAt.
	asked     *Message
	askedAt   uint64
	offeredAt uint64 // tick of the last offer to it; zero: none
	offered   Status // what it was judged by
	// introduced: it has sent a status over the present connection. The next three are
	// from the last one.
	introduced bool
	successor  *Successor
	outsiders  []string
	listening  bool
	// outage is valid while it is not connected, and aliveAt is the tick of its last sign of life then.
	// Both are for words.
	outage  Outage
	aliveAt uint64
}

// forget drops what was known through a connection that is gone or new. The
// status stays: it is only a picture of the store anyway.
func (p *peer) forget() {
	p.role, p.offer, p.offeredAt, p.question, p.asked = Role{}, nil, 0, question{}, nil
	p.introduced, p.successor, p.archive = false, nil, Archive{}
	p.record = Record{}
}

func (p *peer) connect(now uint64) {
	p.forget()
	p.connected, p.refuted, p.doubted, p.toldAt, p.outage = true, false, false, now, Outage{}
}

func (p *peer) disconnect(now uint64) {
	p.forget()
	if p.connected {
		p.connected, p.lostAt = false, now
	}
}

// takeAnnouncement keeps what a message of TypeStatus carries beside the status.
func (p *peer) takeAnnouncement(m *Message, now uint64) {
	p.role, p.toldAt = m.Role, now
	p.introduced, p.successor, p.outsiders, p.listening = true, m.Successor, m.Outsiders, m.Listening
	if !m.Role.Leading {
		p.offer = nil
	}
}

// learn keeps a status unless it is older than the one known of that store.
func (l *memberList) learn(p *peer, status *Status, now uint64) {
	if p.seen && p.status.Store == status.Store &&
		(status.Boot < p.status.Boot || status.Boot == p.status.Boot && status.Counter < p.status.Counter) {
		return
	}
	changed := !p.introduced || !p.status.Configuration.Equal(status.Configuration)
	p.seen, p.status = true, *status
	if changed {
		l.review(now)
	}
}

// peer returns what is known of another member, or nil for a name that is none.
func (l *memberList) peer(name string) *peer {
	for _, p := range l.peers {
		if p.name == name {
			return p
		}
	}
	return nil
}

// others lists the names of the other members.
func (l *memberList) others() []string {
	names := make([]string, len(l.peers))
	for i, p := range l.peers {
		names[i] = p.name
	}
	return names
}

// holds reports whether the member's present store is one of this lineage that
// can follow.
func (l *memberList) holds(p *peer) bool {
	return p.seen && p.status.Lineage == l.local.Lineage && !p.status.Frozen()
}

// learner reports whether a peer follows this lineage and is to become a voter.
func (l *memberList) learner(p *peer) bool {
	_, listed := l.local.Configuration.Store(p.name)
	return p.connected && l.holds(p) && !listed && l.admits(p)
}

// storing counts the members whose acknowledgements release what this leader appends
// (rule P2): itself and the other voters that are here.
func (l *memberList) storing() int {
	count := 1
	for _, p := range l.peers {
		if l.votes(p) {
			count++
		}
	}
	return count
}

// knownStores are the newest statuses of all members, by name.
func (l *memberList) knownStores() []*Status {
	all := []*Status{&l.local.Status}
	for _, p := range l.peers {
		if p.seen {
			all = append(all, &p.status)
		}
	}
	slices.SortFunc(all, func(a, b *Status) int { return strings.Compare(a.Member, b.Member) })
	return all
}

// lineageOf is the lineage that a member was last heard to hold.
func (l *memberList) lineageOf(name string) protocol.Lineage {
	if p := l.peer(name); p != nil {
		return p.status.Lineage
	}
	return l.local.Lineage
}

// attendance lists the members that have not sent a status over their current connection. Complete is
// true if there are none, and every member holds this store's lineage.
func (l *memberList) attendance() (unheard []string, complete bool) {
	complete = true
	for _, p := range l.peers {
		heard := p.connected && p.introduced
		if p.member && !heard {
			unheard = append(unheard, p.name)
		}
		complete = complete && (!p.member || heard && p.status.Lineage == l.local.Lineage)
	}
	return unheard, complete
}

// linkedHolders are the statuses that hold a lineage, among this store and the linked members.
func (l *memberList) linkedHolders(lineage protocol.Lineage) []*Status {
	var here []*Status
	for _, s := range l.knownStores() {
		if p := l.peer(s.Member); s.Lineage == lineage && (p == nil || p.connected) {
			here = append(here, s)
		}
	}
	return here
}

// mayBeLed reports whether the stores of this lineage that are here could elect
// a leader: then this is nothing for a person yet.
func (l *memberList) mayBeLed() bool {
	return electable(l.linkedHolders(l.local.Lineage), switches{}) != nil
}

// rival returns a member of another lineage that lives: that has a leader or
// could elect one.
func (l *memberList) rival() *Status {
	var others []*Status
	for _, p := range l.peers {
		if !p.connected || !p.seen || p.status.Blank() || p.status.Lineage == l.local.Lineage || l.departed(p.name) {
			continue
		}
		if p.role.Leading || p.role.Leader != "" && !l.off.followedRival {
			return &p.status
		}
		others = append(others, &p.status)
	}
	if len(others) == 0 {
		return nil
	}
	return electable(others, switches{})
}

// foreign returns the highest epoch that another member promised or holds and
// that does not belong to this lineage's own foundings.
func (l *memberList) foreign() (epoch uint64, source protocol.Voter) {
	for _, p := range l.peers {
		if !p.seen || l.departed(p.name) {
			continue
		}
		s := &p.status
		if s.Promise.Epoch > epoch && l.local.foundingOf(protocol.Lineage(s.Promise)) < 0 {
			epoch, source = s.Promise.Epoch, s.Voter()
		}
		// Its first status tells whether its lineage is a successor of this one.
		if s.Epoch > epoch && !s.Blank() && s.Lineage != l.local.Lineage && p.introduced {
			epoch, source = s.Epoch, s.Voter()
		}
	}
	return epoch, source
}

// succeeded returns the linked member with the latest lineage that went on from this store's.
func (l *memberList) succeeded() (latest *peer) {
	for _, p := range l.peers {
		if p.connected && p.successor != nil && p.successor.Base.Lineage == l.local.Lineage && !l.disowns(p.name, p.successor.Base) &&
			(latest == nil || p.status.Lineage.Epoch > latest.status.Lineage.Epoch) {
			latest = p
		}
	}
	return latest
}
