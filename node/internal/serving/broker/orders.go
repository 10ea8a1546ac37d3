package broker

import (
	"errors"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
)

// The errors of DeleteSession.
var (
	ErrNoSession   = errors.New("there is no MQTT session with that client ID")
	ErrUnconfirmed = errors.New("the leader has not confirmed it")
)

// orders has the callers of DeleteSession that wait, by the numbers of their requests. No connection has the number 0,
// so a request from that number is an order.
type orders struct {
	waiting  map[uint64]func(error)
	numbered uint64
}

// DeleteSession ends a session with its connection, its queue, its will and the count of its losses. It calls done with nil
// when this member has applied that. The order is never repeated, because the client may already have a new session.
// Done may never be called, so the caller needs a timeout.
func (b *Broker) DeleteSession(clientID string, done func(error)) {
	o := &b.host.orders
	if o.waiting == nil {
		o.waiting = map[uint64]func(error){}
	}
	o.numbered++
	o.waiting[o.numbered] = done
	b.host.outbox.add(&mqttlog.Command{Kind: mqttlog.EndSession, From: mqttlog.Connection{Host: b.Host}, Request: o.numbered, ClientID: clientID}, nil)
}

func (o *orders) applied(e *machine.MQTTEvent) {
	if e.Outcome == mqttlog.NotFound {
		o.finish(e.Request, ErrNoSession)
	} else {
		o.finish(e.Request, nil)
	}
}

func (o *orders) finish(request uint64, err error) {
	if done := o.waiting[request]; done != nil {
		delete(o.waiting, request)
		done(err)
	}
}

// Disconnect ends the connection of a client ID at this member, and reports whether there was one. Its will is published,
// and its session stays.
func (b *Broker) Disconnect(clientID string) bool {
	c := b.host.byID[clientID]
	if c != nil {
		b.host.violate(c, packet.AdministrativeAction, "an administrator has disconnected the client")
	}
	return c != nil
}
