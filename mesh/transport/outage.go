package transport

// Outage says why the link to a member is down.
type Outage struct {
	// Address is where the member is dialled, and OwnAddress is where this process asks to be dialled.
	// Either is empty if it is not known.
	Address, OwnAddress string
	// A link needs a connection in each direction. Incoming and Outgoing say which of them is up.
	Incoming, Outgoing bool
	// DialError is the error of the last dial, or nil if that made a connection.
	DialError error
}

// Outage describes the connections with a member. It is the zero Outage for any other name.
func (t *Transport) Outage(name string) (o Outage) {
	p := t.peer(name)
	if p == nil {
		return o
	}
	t.listing.RLock()
	o.OwnAddress = t.address
	t.listing.RUnlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if o.Address = p.listed; o.Address == "" && len(p.places) > 0 {
		o.Address = p.places[0]
	}
	o.Incoming, o.Outgoing = p.in != nil && !p.in.isBroken(), p.out != nil && !p.out.isBroken()
	o.DialError = p.dialError
	return o
}

// dialFailed keeps the error of a dial for Outage.
func (p *peer) dialFailed(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dialError = err
}
