package mqtt

import (
	"encoding/binary"
	"math"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// This file has the values of a checkpoint. Each encode function has its restore function below it.
//
// The index of retained messages is not stored, but rebuilt from their stream. The table lists the main fields of each kind.
//
//	35    an account: name, two streams, limits, progress of the conversion from the gateway, closed gateways, stopped
//	      connections, counts that no queue has
//	36    a shared subscription: account, pattern, name, whose turn it is, queue
//	37    a session: account, client ID, user, connection, flags, owner, expiry, time of the last connect or disconnect,
//	      delivery numbers, window limits, will, packet IDs, subscriptions, queue
//	38    a stream that feeds devices: the time of that setting, and each source with the end of its history
//	39    up to 256 entries of a shared list: list, stream, first order, first sequence; for each entry the differences of
//	      both, RETAIN and the QoS
//
// A queue has its losses, its numbered deliveries, those that its user may not read, and the waiting deliveries. A delivery is a
// number with these bits, followed by the fields that they announce:
//
//	0, 1  the QoS of the delivery
//	2, 3  the QoS of the publish, for a shared subscription
//	4     the flag RETAIN
//	5     It has a message. Field: the sequence, as its difference from that of the previous delivery.
//	6     The message is in another stream than that of the previous delivery. Field: the stream, before the sequence.
//	7     It has come through a shared subscription, or has subscription identifiers. Field: the key of the shared
//	      subscription or 0, and the identifiers.
//	8     The client has sent its PUBREC, and is owed a PUBREL.
//	9     the flag RETAIN of the publish, for a shared subscription
//	10    Its message has left while it was in flight. Field: the cause to count if the client lacks it.
//	11    Members of its shared subscription may not read it. Field: their number.
//	12    The present user may not read it.
//	13    It was converted from the gateway's stream. A further run of a migration replaces only such deliveries.
//	14    It waits behind entries of a list; from level 9 on. Field: the order of the first entry that follows it.
//	15    It is one of several copies of its message, which count as one; from level 11 on.
//
// From level 9 on, a waiting message is one entry in the list of its filter, which sessions share. Its order is its number among
// the listed messages of the account. A queue has a span of each list that it waits for. That level adds the kinds 38 and 39, and
// these fields:
//
//   - An account ends with three more limits, the next order, and the last ID of a list or block. The limits are the RAM of the
//     queues, the granted bytes and the longest absence.
//   - A queue begins with its spans. Each has the list's ID, the first order, the end plus one or 0 while it is open, and the
//     subscription.
//   - A subscription ends with the user who has made it, and its rights.
//
// An account changes to this form when the leader first writes the three limits to the log. Its deliveries stay as they are.
// After a crash before the next checkpoint, the member repeats that change from the log.
//
// From level 10 on, an account may end with the two sequences of its sweep, and then the number of stored states of bridges.
// The replays of a session follow its subscriptions.
// Each has the subscription and its rights, its order, and its cursor: the stream, the range that is still to be
// searched, whether it scans, and the sequences that it has found.
//
// The value of a bridge's session also has its remote ID, its routes, what it knows of the far session, and the restore after
// which it was resumed. A dead letter is a delivery in its window, with the reason code. internal/mqtt/mqttlog/bridge.go encodes
// a bridge's commands. From level 10 on, two cursors, the held topics, the digests of the values that have crossed,
// and the sequences of the unconfirmed retained values may follow.
//
// From level 11 on, a flag of a session says that it gets a copy for each subscription identifier. Each copy is a delivery.

func (r *Registry) encode() []byte {
	dst := appendNumbers(appendTexts(nil, r.Account), uint64(r.QueueStream), uint64(r.RetainedStream))
	dst = r.Gateway.Append(r.Limits.Append(dst))
	dst = appendTexts(appendNumbers(dst, uint64(len(r.Closed.Servers))), r.Closed.Servers...)
	dst = command.AppendFlag(appendNumbers(dst, uint64(r.Closed.At)), r.Closed.HostOthers)
	dst = appendNumbers(dst, uint64(len(r.stopped)))
	for _, c := range r.stopped {
		dst = c.Append(dst)
	}
	dst = appendNumbers(dst, uint64(len(r.ledger.counts)))
	for _, c := range r.ledger.counts {
		dst = appendTexts(c.Loss.append(dst), c.ClientID, c.User, c.Group, c.Pattern, c.Detail)
	}
	if r.shares() {
		dst = appendNumbers(r.Limits.AppendShared(dst), r.nextOrder, r.lastID)
	}
	if r.sweep.isDue() || r.bridgeStates > 0 {
		dst = appendNumbers(dst, r.sweep.next, r.sweep.end)
	}
	if r.bridgeStates > 0 {
		dst = appendNumbers(dst, r.bridgeStates)
	}
	return dst
}

func (all *Accounts) restoreRegistry(serial uint64, in *protocol.Reader) *Registry {
	r := all.newRegistry(command.ReadText(in), serial)
	r.QueueStream = command.Incarnation(in.Uvarint())
	r.RetainedStream = command.Incarnation(in.Uvarint())
	r.Limits.Read(in)
	r.Gateway.Read(in)
	each(in, func() { r.Closed.Servers = append(r.Closed.Servers, command.ReadText(in)) })
	r.Closed.At = int64(in.Uvarint())
	r.Closed.HostOthers = in.Byte() != 0
	each(in, func() {
		var c mqttlog.Connection
		c.Read(in)
		r.stopped = append(r.stopped, c)
	})
	each(in, func() {
		c := Count{Loss: readLoss(in), ClientID: command.ReadText(in), User: command.ReadText(in)}
		c.Group, c.Pattern = command.ReadText(in), command.ReadText(in)
		c.Detail = command.ReadText(in)
		r.ledger.counts = append(r.ledger.counts, c)
	})
	r.Limits.ReadShared(in)
	if r.shares() {
		r.nextOrder = in.Uvarint()
		r.lastID = in.Uvarint()
		r.restoredLists = map[uint64]*list{}
	}
	if len(in.Rest) > 0 {
		r.sweep = sweep{next: in.Uvarint(), end: in.Uvarint()}
		all.mayHaveSweeps = true
	}
	if len(in.Rest) > 0 {
		r.bridgeStates = in.Uvarint()
	}
	r.restoreRetained()
	return r
}

func (l *Loss) append(dst []byte) []byte {
	return appendNumbers(dst, uint64(l.Cause), l.Messages, uint64(l.First), uint64(l.Last), l.Index)
}

func readLoss(in *protocol.Reader) Loss {
	return Loss{Cause: mqttlog.ReadCause(in), Messages: in.Uvarint(), First: int64(in.Uvarint()), Last: int64(in.Uvarint()), Index: in.Uvarint()}
}

func (g *Group) encode() []byte {
	dst := appendTexts(appendNumbers(nil, g.registry.serial), g.Pattern, g.Name)
	return g.queue.append(appendNumbers(dst, uint64(g.turn)))
}

func (r *Registry) restoreGroup(serial uint64, in *protocol.Reader) *Group {
	g := r.openGroup(command.ReadText(in), command.ReadText(in), serial)
	g.turn = int(mqttlog.ReadAtMost(in, math.MaxInt32))
	g.queue.restore(in)
	return g
}

// The bits of a session.
const (
	bitDurable    = 1 << iota
	bitOwner      // it differs from the user, and follows
	bitDoubted    // such packet IDs follow the unreleased ones
	bitReleases   // releaseUpTo follows the packet IDs; from level 9 on
	bitBridge     // a Bridge follows that
	bitReplays    // they follow the subscriptions; from level 10 on
	bitPaused     // see Accounts.pause
	bitReconciled // the Bridge has its part of level 10
	bitSplits     // see identifiers.go; from level 11 on
)

func (s *Session) encode() []byte {
	dst := appendTexts(appendNumbers(nil, s.registry.serial), s.ClientID, s.User)
	dst = command.AppendFlag(s.Holder.Append(dst), s.Connected)
	bits := bitIf(s.Durable, bitDurable) | bitIf(s.Owner != s.User, bitOwner) | bitIf(s.doubted.Len() > 0, bitDoubted)
	_, isPaused := s.registry.all.findPaused(s)
	bits |= bitIf(len(s.replays) > 0, bitReplays) | bitIf(isPaused, bitPaused) | bitIf(s.Bridge.isReconciled(), bitReconciled)
	bits |= bitIf(s.splits, bitSplits)
	dst = appendNumbers(dst, bits|bitIf(s.releaseUpTo > 0, bitReleases)|bitIf(s.Bridge != nil, bitBridge))
	if s.Owner != s.User {
		dst = appendTexts(dst, s.Owner)
	}
	dst = appendNumbers(dst, uint64(s.Expiry), uint64(s.Since), s.Resend, s.lastNumber, uint64(s.windowLimit), uint64(s.sharedWindow))
	dst = appendIDs(s.Will.Append(dst), &s.unreleased)
	if s.doubted.Len() > 0 {
		dst = appendIDs(dst, &s.doubted)
	}
	if s.releaseUpTo > 0 {
		dst = appendNumbers(dst, s.releaseUpTo)
	}
	if s.Bridge != nil {
		dst = s.Bridge.encode(dst)
	}
	if s.Bridge.isReconciled() {
		dst = s.Bridge.appendReconciled(dst)
	}
	dst = appendNumbers(dst, uint64(len(s.Subscriptions)))
	for _, sub := range s.Subscriptions {
		dst = sub.Subscription.Append(dst)
		if s.registry.shares() {
			dst = appendTexts(dst, sub.maker, string(sub.Rights))
		}
	}
	if len(s.replays) > 0 {
		dst = s.appendReplays(dst)
	}
	return s.queue.append(dst)
}

func (r *Registry) restoreSession(serial uint64, in *protocol.Reader) *Session {
	s := r.newSession(command.ReadText(in), serial)
	s.User = command.ReadText(in)
	s.Holder.Read(in)
	if in.Byte() != 0 {
		r.attach(s)
	}
	bits := in.Uvarint()
	s.Durable = bits&bitDurable != 0
	s.splits = bits&bitSplits != 0
	s.Owner = s.User
	if bits&bitOwner != 0 {
		s.Owner = command.ReadText(in)
	}
	s.Expiry = uint32(mqttlog.ReadAtMost(in, math.MaxUint32))
	s.Since = int64(in.Uvarint())
	s.Resend = in.Uvarint()
	s.lastNumber = in.Uvarint()
	s.windowLimit = int(mqttlog.ReadAtMost(in, math.MaxInt32))
	s.sharedWindow = int(mqttlog.ReadAtMost(in, maxWindow))
	s.Will = mqttlog.ReadWill(in)
	s.unreleased = readIDs(in)
	if bits&bitDoubted != 0 {
		s.doubted = readIDs(in)
	}
	if bits&bitReleases != 0 {
		s.releaseUpTo = in.Uvarint()
	}
	if bits&bitBridge != 0 {
		r.addBridge(s, readBridge(in))
		if bits&bitReconciled != 0 {
			s.Bridge.readReconciled(in)
		}
	}
	each(in, func() {
		var options mqttlog.Subscription
		options.Read(in)
		if s.HasFilter(&options) {
			in.Fail()
			return
		}
		sub := r.addSubscription(s, &options, 0)
		if r.shares() {
			sub.maker = command.ReadText(in)
			sub.setRights(mqttlog.Rights(command.ReadText(in)))
		}
	})
	if bits&bitReplays != 0 {
		each(in, func() { s.restoreReplay(in) })
	}
	if bits&bitPaused != 0 {
		r.all.pause(s)
	}
	s.queue.restore(in)
	if s.Connected {
		r.inWindows += uint64(len(s.window))
	}
	s.measure()
	if r.groups[0] != nil { // a subscription has named a group that the checkpoint lacks
		in.Fail()
	}
	return s
}

func (s *Session) appendReplays(dst []byte) []byte {
	dst = appendNumbers(dst, uint64(len(s.replays)))
	for _, p := range s.replays {
		dst = appendTexts(p.options.Append(dst), string(p.Rights))
		dst = command.AppendFlag(appendNumbers(dst, p.order, p.Stream, p.Next, p.End), p.Scans)
		dst = appendNumbers(appendNumbers(dst, uint64(len(p.Found))), p.Found...)
	}
	return dst
}

func (s *Session) restoreReplay(in *protocol.Reader) {
	var options mqttlog.Subscription
	options.Read(in)
	p := newReplay(options, mqttlog.Rights(command.ReadText(in)))
	p.order, p.Stream = in.Uvarint(), in.Uvarint()
	p.Next, p.End = in.Uvarint(), in.Uvarint()
	p.Scans = in.Byte() != 0
	each(in, func() { p.Found = append(p.Found, in.Uvarint()) })
	at, found := findFilter(s.Subscriptions, &options)
	if !found || s.Subscriptions[at].replay != nil || p.Next > p.End {
		in.Fail()
		return
	}
	s.Subscriptions[at].addReplay(p)
}

func appendIDs(dst []byte, ids *packet.IDSet) []byte {
	dst = appendNumbers(dst, uint64(ids.Len()))
	for _, id := range ids.All() {
		dst = appendNumbers(dst, uint64(id))
	}
	return dst
}

func readIDs(in *protocol.Reader) (ids packet.IDSet) {
	each(in, func() { ids.Add(uint16(mqttlog.ReadAtMost(in, math.MaxUint16))) })
	return ids
}

// The bits of a delivery's first number. Its two lowest bits are the QoS, and the next two are the published QoS.
const (
	bitRetain = 1 << (iota + 4)
	bitMessage
	bitOtherStream // than that of the previous delivery
	bitOrigin
	bitReleased
	bitPublishedRetain
	bitLost
	bitDeclined
	bitParked
	bitConverted
	bitOrder
	bitCopy
)

func (q *queue) append(dst []byte) []byte {
	if q.registry.shares() {
		dst = q.appendSpans(dst)
	}
	dst = appendNumbers(dst, uint64(len(q.losses)))
	for i := range q.losses {
		dst = q.losses[i].append(dst)
	}
	var previous Place
	dst = appendNumbers(dst, uint64(len(q.window)))
	for i := range q.window {
		dst = q.window[i].append(appendNumbers(dst, q.window[i].Number), &previous, 0)
	}
	dst = appendLive(dst, q.parked, &previous, bitParked)
	return appendLive(dst, q.waiting, &previous, 0)
}

func appendLive(dst []byte, list []Delivery, previous *Place, bits uint64) []byte {
	for i := range list {
		if list[i].HasMessage() {
			dst = list[i].append(dst, previous, bits)
		}
	}
	return dst
}

func (q *queue) restore(in *protocol.Reader) {
	if q.registry.shares() {
		each(in, func() { q.restoreSpan(in) })
	}
	each(in, func() { q.losses = append(q.losses, readLoss(in)) })
	var previous Place
	each(in, func() {
		number := in.Uvarint()
		d := q.readDelivery(in, in.Uvarint(), &previous)
		d.Number = number
		q.window = append(q.window, d)
	})
	for len(in.Rest) > 0 {
		list, bits := &q.waiting, in.Uvarint()
		if bits&bitParked != 0 {
			list = &q.parked
		}
		*list = append(*list, q.readDelivery(in, bits, &previous))
	}
}

func (d *Delivery) append(dst []byte, previous *Place, bits uint64) []byte {
	var group uint64
	if d.Group() != "" {
		group = d.origin.group.serial
	}
	ids := d.SubscriptionIDs()
	bits |= uint64(d.QoS|d.published.qos<<2) | bitIf(d.Retain, bitRetain) | bitIf(d.HasMessage(), bitMessage) |
		bitIf(d.HasMessage() && d.message.at.Stream != previous.Stream, bitOtherStream) | bitIf(group != 0 || len(ids) > 0, bitOrigin) |
		bitIf(d.Released, bitReleased) | bitIf(d.published.retain, bitPublishedRetain) | bitIf(d.lostBy != 0, bitLost) |
		bitIf(d.declined != 0, bitDeclined) | bitIf(d.converted, bitConverted) | bitIf(d.order != 0, bitOrder) |
		bitIf(d.isCopy && d.HasMessage(), bitCopy)
	dst = appendNumbers(dst, bits)
	if bits&bitOtherStream != 0 {
		dst = appendNumbers(dst, uint64(d.message.at.Stream))
	}
	if bits&bitMessage != 0 {
		dst = binary.AppendVarint(dst, int64(d.message.at.Seq-previous.Seq))
		*previous = d.message.at
	}
	if bits&bitOrigin != 0 {
		dst = appendNumbers(dst, group, uint64(len(ids)))
		for _, id := range ids {
			dst = appendNumbers(dst, uint64(id))
		}
	}
	if bits&bitLost != 0 {
		dst = appendNumbers(dst, uint64(d.lostBy))
	}
	if bits&bitDeclined != 0 {
		dst = appendNumbers(dst, uint64(d.declined))
	}
	if bits&bitOrder != 0 {
		dst = appendNumbers(dst, d.order)
	}
	return dst
}

func bitIf(set bool, bit uint64) uint64 {
	if set {
		return bit
	}
	return 0
}

func (q *queue) readDelivery(in *protocol.Reader, bits uint64, previous *Place) Delivery {
	d := Delivery{QoS: byte(bits & 3), Retain: bits&bitRetain != 0, Released: bits&bitReleased != 0, converted: bits&bitConverted != 0}
	d.isCopy = bits&bitCopy != 0
	d.published = published{qos: byte(bits >> 2 & 3), retain: bits&bitPublishedRetain != 0}
	if bits&bitOtherStream != 0 {
		previous.Stream = command.Incarnation(in.Uvarint())
	}
	if bits&bitMessage != 0 {
		zigzag := in.Uvarint()
		previous.Seq += zigzag>>1 ^ -(zigzag & 1)
		if m := q.registry.hold(*previous); m != nil {
			q.refer(&d, m)
		} else {
			in.Fail()
		}
	}
	if bits&bitOrigin != 0 {
		d.origin = &origin{group: q.registry.groups[in.Uvarint()]}
		each(in, func() { d.origin.ids = append(d.origin.ids, uint32(mqttlog.ReadAtMost(in, math.MaxUint32))) })
	}
	if bits&bitLost != 0 {
		d.lostBy = mqttlog.ReadCause(in)
	}
	if bits&bitDeclined != 0 {
		d.declined = uint16(mqttlog.ReadAtMost(in, math.MaxUint16))
	}
	if bits&bitOrder != 0 {
		d.order = in.Uvarint()
	}
	return d
}
