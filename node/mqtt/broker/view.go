package broker

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/mqtt/broker/watch"
)

// Peer describes a present or an ended connection of this member. Its times are those of the log.
type Peer struct {
	ClientID, User, Address string // an ended connection has no ClientID if the host had assigned it
	Version                 packet.Version
	Since                   int64
	EndedAt                 int64
	Why                     string // "" while it is open

	Number        uint64 // tells it from the other connections of this Broker
	IsNamedByHost bool
	// Traffic of an ended connection includes that of the earlier ones whose place it has taken.
	Traffic Traffic
	// Limit has such sums too, and a rate only while the connection is open.
	Limit device.RateLimit
}

func (c *conn) peer() Peer {
	login := c.link.Login()
	return Peer{
		ClientID: c.clientID, User: login.User, Address: login.Address, Version: c.version, Since: c.since,
		Number: c.id.Number, IsNamedByHost: c.terms.isNamedByHost, Traffic: c.traffic, Limit: c.link.RateLimit(),
	}
}

// maxEndings bounds each of the two generations of endings.
const maxEndings = 512

// endings has the last ended connection of the latest clients. A device that reconnects all the time takes one place.
type endings struct{ newer, older map[endingKey]Peer }

// endingKey has the user only for clients without an ID.
type endingKey struct{ clientID, user string }

func (h *host) noteEnding(c *conn) {
	p := c.peer()
	p.EndedAt = h.Node.Now()
	p.Limit.PerSecond = 0
	p.Why = c.farewell.Text
	if p.Why == "" {
		p.Why = "the connection was lost"
	}
	key := endingKey{clientID: p.ClientID}
	if c.terms.isNamedByHost {
		p.ClientID = ""
		key = endingKey{user: p.User}
	}
	e := &h.endings
	if earlier := cmp.Or(e.newer[key], e.older[key]); earlier.User == p.User { // a user must not see the traffic of another
		p.Traffic.add(earlier.Traffic)
		p.Limit.Slowed += earlier.Limit.Slowed
		p.Limit.Dropped += earlier.Limit.Dropped
	}
	if e.newer == nil || len(e.newer) >= maxEndings {
		e.older = e.newer
		e.newer = map[endingKey]Peer{}
	}
	delete(e.older, key)
	e.newer[key] = p
}

// The member may go on between two steps of the following iterators.

// Peers yields the open connections, and then the last ended ones.
func (b *Broker) Peers() iter.Seq[Peer] {
	return func(yield func(Peer) bool) {
		for p := range b.OpenPeers("") {
			if !yield(p) {
				return
			}
		}
		b.EndedPeers()(yield)
	}
}

// OpenPeers yields the open connections in the order of their client IDs, from first on.
func (b *Broker) OpenPeers(first string) iter.Seq[Peer] {
	return func(yield func(Peer) bool) {
		for id := range b.host.sortedIDs.From(first) {
			if c := b.host.byID[id]; c.state == open && !yield(c.peer()) {
				return
			}
		}
	}
}

// UnnamedPeers yields the open connections whose client ID the host has assigned.
func (b *Broker) UnnamedPeers() iter.Seq[Peer] {
	return func(yield func(Peer) bool) {
		prefix := b.host.assignedPrefix()
		for p := range b.OpenPeers(prefix) {
			if !strings.HasPrefix(p.ClientID, prefix) || p.IsNamedByHost && !yield(p) {
				return
			}
		}
	}
}

// EndedPeers yields the last ended connections, in no order.
func (b *Broker) EndedPeers() iter.Seq[Peer] {
	return func(yield func(Peer) bool) {
		for _, generation := range [...]map[endingKey]Peer{b.host.endings.older, b.host.endings.newer} {
			for _, p := range generation {
				if !yield(p) {
					return
				}
			}
		}
	}
}

// Subscriptions returns the first subscriptions of a client that is connected to this member, and the number of all.
func (b *Broker) Subscriptions(clientID string, most int) (first []mqttlog.Subscription, count int) {
	c := b.host.byID[clientID]
	if c == nil {
		return nil, 0
	}
	for _, sub := range c.subscriptions[:min(len(c.subscriptions), most)] {
		first = append(first, sub.Subscription)
	}
	return first, len(c.subscriptions)
}

// Totals count the work of one member for its own connections.
type Totals struct {
	Connections           int
	Publishes, Deliveries uint64 // PUBLISH packets that it has received and sent
	Missed                uint64 // see Traffic
}

// Totals returns the counts since this Broker was built.
func (b *Broker) Totals() Totals {
	return Totals{Connections: len(b.host.byID), Publishes: b.host.publishes, Deliveries: b.host.deliveries, Missed: b.host.missed}
}

// WatchesOf returns the table in which a Broker notes the messages of its devices and bridges. A leader also notes the wills.
func WatchesOf(b *Broker) *watch.Table { return &b.host.watches }

func (h *host) noteWatched(subject string, payload []byte, retain bool) {
	if !h.watches.IsEmpty() {
		h.watches.Note(subject, payload, retain, h.Node.Now())
	}
}

// RetainedValue is a retained message.
type RetainedValue struct {
	Payload []byte // its beginning
	Size    int
	QoS     byte
	Stored  int64 // the log's time
}

// Retained reads the retained message of a subject, with at most so many bytes of its payload. It returns nil and true if there
// is none, and nil and false if the message waits for a repair.
func (b *Broker) Retained(subject string, mostBytes int) (value *RetainedValue, readable bool) {
	r := b.registry()
	if !r.IsOpen() {
		return nil, true
	}
	one, exists := r.RetainedAt(subject)
	if !exists {
		return nil, true
	}
	defer b.host.store.forget()
	m, readable := b.host.store.read(place{r.RetainedStream, one.Seq})
	if m == nil {
		return nil, readable
	}
	beginning := slices.Clone(m.payload[:min(len(m.payload), mostBytes)])
	return &RetainedValue{Payload: beginning, Size: len(m.payload), QoS: one.QoS, Stored: m.born}, true
}
