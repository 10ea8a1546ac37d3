package transport

import (
	"context"
	"errors"
	"slices"
)

var errRetired = errors.New("it is no longer a member")

// SetMembers replaces Options.Members. Links to names that the list lacks are broken, and the other
// links stay. A member without an address is admitted, and is dialled once its hello has said where
// it is. An entry for this process changes the address that its hellos give.
func (t *Transport) SetMembers(members []Member) {
	t.listing.Lock()
	defer t.listing.Unlock()
	if t.ctx.Err() != nil {
		return
	}
	for _, p := range t.list(members) {
		t.tasks.Go(p.dial)
	}
}

// list gives the peers their state in a member list, and returns those that are new.
func (t *Transport) list(members []Member) (added []*peer) {
	for _, m := range members {
		if len(m.Address) > maxAddressBytes || t.acceptingTLS == nil && !Loopback(m.Address) {
			m.Address = "" // a plain connection does not leave the machine
		}
		if m.Name == t.options.Self {
			t.address = m.Address
			continue
		}
		if t.peers[m.Name] == nil {
			t.peers[m.Name] = newPeer(t, m.Name)
			added = append(added, t.peers[m.Name])
		}
		t.peers[m.Name].list(m.Address)
	}
	for name, p := range t.peers {
		if !slices.ContainsFunc(members, func(m Member) bool { return m.Name == name }) {
			p.close(errRetired)
		}
	}
	return added
}

// peer returns the member of that name, or nil if there is none at present.
func (t *Transport) peer(name string) *peer {
	t.listing.RLock()
	defer t.listing.RUnlock()
	if p := t.peers[name]; p != nil && !p.closed.Load() {
		return p
	}
	return nil
}

// eachPeer calls visit for every peer, also for the former members.
func (t *Transport) eachPeer(visit func(*peer)) {
	t.listing.RLock()
	defer t.listing.RUnlock()
	for _, p := range t.peers {
		visit(p)
	}
}

// list makes the peer a member with that address, which may be empty.
func (p *peer) list(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	returns := p.closed.Swap(false)
	moved := address != "" && address != p.listed
	if moved {
		p.listed, p.places = address, []string{address}
	}
	if returns || moved {
		p.soon()
	}
}

// awaitPlace returns where to dial the member. It waits while the peer is no member or has no
// address, and fails only when the transport is closed.
func (p *peer) awaitPlace() (place string, waited bool, err error) {
	for ; ; waited = true {
		if place := p.place(); place != "" && !p.closed.Load() {
			return place, waited, nil
		}
		select {
		case <-p.t.ctx.Done():
			return "", waited, context.Canceled
		case <-p.hurry:
		}
	}
}
