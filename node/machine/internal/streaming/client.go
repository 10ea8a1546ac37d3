package streaming

import (
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/inflight"
)

// Client is a registered connection.
type Client struct {
	record
	ID, ConnID, HeartbeatInbox string
	// Absent says that the client has missed its last heartbeat. It gets no redeliveries, and its
	// queue groups prefer other members.
	Absent        bool
	Subscriptions []*Subscription // ascending by serial
}

// Connect registers a client.
func (r *Registry) Connect(clock Clock, request *command.StanConnect) (serial uint64, refusal Refusal) {
	holder := r.clients[request.ClientID]
	if holder != nil && holder.Serial != request.Replaces {
		return 0, ClientIDInUse
	}
	if other := r.connections[request.ConnID]; other != nil && other != holder {
		return 0, ConnIDInUse
	}
	if holder != nil {
		r.removeClient(clock, holder)
	}
	c := &Client{record: record{Serial: clock.serial()}, ID: request.ClientID, ConnID: request.ConnID, HeartbeatInbox: request.HeartbeatInbox}
	r.addClient(c)
	r.touch(c)
	return c.Serial, 0
}

func (r *Registry) addClient(c *Client) {
	r.clients[c.ID] = c
	if c.ConnID != "" {
		r.connections[c.ConnID] = c
	}
}

// namedClient returns the client with that ID and, unless it is 0, that serial.
func (r *Registry) namedClient(id string, serial uint64) *Client {
	if c := r.clients[id]; c != nil && (serial == 0 || c.Serial == serial) {
		return c
	}
	return nil
}

// Close removes a client. Its durables stay.
func (r *Registry) Close(clock Clock, id string, serial uint64) Refusal {
	c := r.namedClient(id, serial)
	if c == nil {
		return UnknownClient
	}
	r.removeClient(clock, c)
	return 0
}

func (r *Registry) removeClient(clock Clock, c *Client) {
	for n := len(c.Subscriptions); n > 0; n-- {
		r.leave(clock, c.Subscriptions[n-1], true)
	}
	delete(r.clients, c.ID)
	delete(r.connections, c.ConnID)
	r.forget(c)
}

// SetPresence records that a client is absent, or that it is back. A client that is back may have
// missed its pending messages, so they are due at once.
func (r *Registry) SetPresence(clock Clock, id string, serial uint64, absent bool) Refusal {
	c := r.namedClient(id, serial)
	if c == nil {
		return UnknownClient
	}
	c.Absent = absent
	r.touch(c)
	for _, s := range c.Subscriptions {
		if !absent && s.Pending > 0 {
			s.Group.pending.ArmWhere(clock.Now, func(d *inflight.Delivery) bool { return d.Holder() == s.Serial })
			r.touch(s.Group)
		}
	}
	return 0
}

func (c *Client) measure() int64 { return ClientBytes + textBytes(c.ID, c.ConnID, c.HeartbeatInbox) }
