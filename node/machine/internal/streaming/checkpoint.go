package streaming

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/inflight"
	"holdfast/protocol"
)

// The kinds of checkpoint keys. Each key has the serial of its object, each value begins with the
// account, and a large value continues in pages.
const (
	keyClient  = 32
	keyChannel = 33
	keyGroup   = 34 // with its subscriptions, pending messages and losses
)

// record is the bookkeeping that clients, channels and groups have in common.
type record struct {
	Serial uint64

	listed  bool  // in Registry.changed
	saved   bool  // a checkpoint has its value
	deleted bool  // it has left the Registry
	parts   int   // continuation pages of its value
	bytes   int64 // its share of Registry.memory
}

func (r *record) bookkeeping() *record { return r }

// Deleted reports whether the object has been removed.
func (r *record) Deleted() bool { return r.deleted }

// object is a client, a channel or a group.
type object interface {
	bookkeeping() *record
	kind() byte
	encode(dst []byte) []byte
	measure() int64
}

func (*Client) kind() byte  { return keyClient }
func (*Channel) kind() byte { return keyChannel }
func (*Group) kind() byte   { return keyGroup }

// list includes an object in the next checkpoint.
func (r *Registry) list(o object) {
	if b := o.bookkeeping(); !b.listed {
		b.listed = true
		r.changed = append(r.changed, o)
	}
}

// touch is list for a change that may also alter the object's size.
func (r *Registry) touch(o object) {
	r.list(o)
	r.resize(o.bookkeeping(), o.measure())
}

func (r *Registry) resize(b *record, bytes int64) {
	*r.memory += bytes - b.bytes
	b.bytes = bytes
}

// forget deletes the value of a removed object from the checkpoint.
func (r *Registry) forget(o object) {
	b := o.bookkeeping()
	b.deleted = true
	r.resize(b, 0)
	if b.saved {
		r.saved.Object(b.Serial).DeleteParts(o.kind(), b.parts)
	}
}

// Checkpoint writes the objects that have changed.
func (r *Registry) Checkpoint() {
	for _, o := range r.changed {
		if b := o.bookkeeping(); !b.deleted {
			b.parts = r.saved.Object(b.Serial).PutParts(o.kind(), o.encode(protocol.AppendText(nil, r.account)), b.parts)
			b.listed, b.saved = false, true
		}
	}
	r.changed = nil
}

// Encoded yields the whole state, in an order that depends only on the state.
func (r *Registry) Encoded(yield func(serial uint64, value []byte)) {
	for _, c := range r.Clients() {
		yield(c.Serial, c.encode(nil))
	}
	for _, c := range r.Channels() {
		yield(c.Serial, c.encode(nil))
		for _, g := range c.Groups {
			yield(g.Serial, g.encode(nil))
		}
	}
}

// Summary returns the sum of a hash over the counters of all objects.
func (r *Registry) Summary(hash func(numbers ...uint64) uint64) (sum uint64) {
	for _, c := range r.clients {
		sum += hash(c.Serial, uint64(len(c.Subscriptions)))
	}
	for _, c := range r.channels {
		sum += hash(c.Serial, uint64(c.Stream), uint64(c.touched))
		for _, g := range c.Groups {
			sum += hash(g.Serial, g.LastSent, uint64(g.pending.Len()))
		}
	}
	return sum
}

func appendTexts(dst []byte, texts ...string) []byte {
	for _, text := range texts {
		dst = protocol.AppendText(dst, text)
	}
	return dst
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func (c *Client) encode(dst []byte) []byte {
	return command.AppendFlag(appendTexts(dst, c.ID, c.ConnID, c.HeartbeatInbox), c.Absent)
}

func (c *Channel) encode(dst []byte) []byte {
	dst = appendNumbers(appendTexts(dst, c.Name, c.Filter), uint64(c.Stream), uint64(c.touched))
	return command.AppendStanLimits(dst, c.Limits)
}

func (g *Group) encode(dst []byte) []byte {
	dst = appendTexts(dst, g.Channel.Name, g.Name.ClientID, g.Name.Durable, g.Name.Queue)
	dst = appendNumbers(g.Former.encode(dst), g.LastSent, uint64(g.turn), uint64(len(g.Subscriptions)))
	for _, s := range g.Subscriptions {
		dst = s.Settings.encode(appendNumbers(dst, s.Serial, s.LastSent))
	}
	return g.losses.Append(g.pending.Append(appendNumbers(dst, g.pending.NextOrder())))
}

func (s *Settings) encode(dst []byte) []byte {
	return appendNumbers(appendTexts(dst, s.ClientID, s.Inbox), uint64(s.MaxInFlight), uint64(s.AckWait))
}

func readSettings(in *protocol.Reader) Settings {
	return Settings{
		ClientID: command.ReadText(in), Inbox: command.ReadText(in),
		MaxInFlight: int(command.ReadCount(in)), AckWait: time.Duration(command.ReadCount(in)),
	}
}

// restore decodes a value after its account, and fails the reader if the value is corrupt. The caller
// passes the values in the order of their keys, and then calls finishRestore.
func (r *Registry) restore(key []byte, parts int, in *protocol.Reader) {
	b := record{Serial: binary.BigEndian.Uint64(key[1:]), saved: true, parts: parts}
	var o object
	switch key[0] {
	case keyClient:
		o = r.restoreClient(b, in)
	case keyChannel:
		o = r.restoreChannel(b, in)
	default:
		o = r.restoreGroup(b, in)
	}
	r.resize(o.bookkeeping(), o.measure())
}

func (r *Registry) restoreClient(b record, in *protocol.Reader) *Client {
	c := &Client{record: b, ID: command.ReadText(in), ConnID: command.ReadText(in), HeartbeatInbox: command.ReadText(in), Absent: in.Byte() != 0}
	if r.clients[c.ID] != nil || r.connections[c.ConnID] != nil {
		in.Fail()
	}
	r.addClient(c)
	return c
}

func (r *Registry) restoreChannel(b record, in *protocol.Reader) *Channel {
	c := &Channel{record: b, Name: command.ReadText(in)}
	c.Filter, c.Stream, c.touched = command.ReadText(in), command.Incarnation(in.Uvarint()), int64(in.Uvarint())
	c.Limits, c.messages = command.ReadStanLimits(in), r.streams.ByID(c.Stream).Messages
	if r.folded[foldCase(c.Name)] != nil || c.Stream != 0 && c.messages == nil {
		in.Fail()
	}
	r.addChannel(c)
	return c
}

func (r *Registry) restoreGroup(b record, in *protocol.Reader) *Group {
	g := &Group{record: b, Channel: r.channels[command.ReadText(in)]}
	g.Name = GroupName{ClientID: command.ReadText(in), Durable: command.ReadText(in), Queue: command.ReadText(in)}
	g.Former, g.LastSent, g.turn = readSettings(in), in.Uvarint(), int(command.ReadCount(in))
	if g.Channel == nil || g.Channel.named[g.Name] != nil {
		in.Fail()
		return g
	}
	g.Channel.addGroup(g)
	for n := in.Uvarint(); n > 0; n-- {
		s := &Subscription{Group: g, Serial: in.Uvarint(), LastSent: in.Uvarint(), Settings: readSettings(in)}
		if s.Client = r.clients[s.ClientID]; in.Failed() || s.Client == nil || s.Serial == 0 || r.subscriptions[s.Serial] != nil {
			in.Fail()
			return g
		}
		r.addSubscription(s)
	}
	g.pending.Restore(in, in.Uvarint(), func(seq uint64) bool { return seq <= g.LastSent })
	if len(in.Rest) > 0 {
		g.losses.Restore(in)
	}
	g.pending.Each(func(p *inflight.Delivery) {
		if holder := r.subscriptions[p.Holder()]; holder != nil && holder.Group == g {
			holder.Pending++
		} else if p.Holder() != nobody {
			in.Fail()
		}
	})
	return g
}

// finishRestore completes a restore.
func (r *Registry) finishRestore() {
	for _, c := range r.clients {
		slices.SortFunc(c.Subscriptions, func(a, b *Subscription) int { return cmp.Compare(a.Serial, b.Serial) })
	}
}
