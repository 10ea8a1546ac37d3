package mqtt

import (
	"cmp"
	"math"
	"slices"
	"time"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
)

// Session is the state of one client ID.
type Session struct {
	queue
	ClientID, User string
	// Owner is the user whose messages the queue has: the one who has begun the session, or has last emptied the queue.
	Owner string
	// Holder is the last connection, also after its end.
	Holder    mqttlog.Connection
	Connected bool
	// Durable says that the subscriptions, the deliveries and the unreleased packet IDs are here, and not in the
	// RAM of the connection's member.
	Durable bool
	Expiry  uint32 // seconds after the end of the connection
	Since   int64  // the log's time at which the connection began or ended
	Will    *mqttlog.Will
	// Subscriptions are sorted by pattern and group.
	Subscriptions []*Subscription
	// Resend is the number of the last delivery that an earlier connection may have sent.
	Resend uint64
	Bridge *Bridge // nil for a device

	groups                    []*Subscription // the shared ones, in the same order
	unreleased                packet.IDSet
	doubted                   packet.IDSet // those of the unreleased IDs that are from before a founding
	windowLimit, sharedWindow int
	splits                    bool   // the last connect had mqttlog.SplitsByIdentifier
	lastNumber                uint64 // of a delivery
	// The deliveries up to the number releaseUpTo are only PUBRELs; see mqttlog.ReleaseIDs. It stays after they are
	// numbered, because takeBack can lower lastNumber.
	releaseUpTo uint64

	replays    []*replay // by order
	replayLeft uint64    // the sum of their upper bounds

	// These are not part of the state.
	readyIn uint64 // the last entry with a Ready event
	target  int    // the place in Registry.targets plus one, during a publish
	bytes   int64  // see measure

	extraCopies uint64 // see ExtraCopies
}

// measure updates the session's share of the machine's memory. Subscriptions and messages count by themselves.
func (s *Session) measure() {
	bytes := int64(0)
	if !s.deleted {
		bytes = int64(mqttlog.SessionMemory + len(s.ClientID) + len(s.User) + 4*s.unreleased.Len())
	}
	if !s.deleted && s.Bridge != nil {
		bytes += s.Bridge.crossed.memory()
	}
	if w := s.Will; w != nil {
		bytes += int64(len(w.Subject) + len(w.Header) + len(w.Payload))
	}
	*s.registry.all.memory += bytes - s.bytes
	s.registry.sessionMemory += bytes - s.bytes
	s.bytes = bytes
}

// IsUnreleased reports whether the client has published a message with QoS 2 and that packet ID, and has not released it.
func (s *Session) IsUnreleased(id uint16) bool { return s.unreleased.Has(id) }

// Repeats reports whether a publish with QoS 2 is one that the session has received, and that the client has not released.
// The packet ID alone decides that (MQTT-4.3.3-10), unless a founding may have undone its release. Then the flag DUP does.
func (s *Session) Repeats(id uint16, hasDUP bool) bool {
	return s.unreleased.Has(id) && (hasDUP || !s.doubted.Has(id))
}

// release applies a PUBREL. A client releases its packet IDs in order (MQTT-4.6.0-4). So once it releases an ID from after a
// founding, the earlier ones that are left were released in the history that the founding has lost.
func (s *Session) release(id uint16) {
	wasUnreleased := s.unreleased.Remove(id)
	wasDoubted := s.doubted.Remove(id)
	if wasUnreleased && !wasDoubted {
		for _, earlier := range s.doubted.All() {
			s.unreleased.Remove(earlier)
		}
		s.doubted = packet.IDSet{}
	}
	s.measure()
}

func (s *Session) forgetUnreleased() {
	s.unreleased = packet.IDSet{}
	s.doubted = packet.IDSet{}
}

// never is the time of something that does not happen.
const never = math.MaxInt64

// ExpiresAt returns the log's time at which a session without a connection ends.
func (s *Session) ExpiresAt() int64 {
	if s.Connected || s.Lifetime() == mqttlog.NeverExpires {
		return never
	}
	return s.Since + int64(s.Lifetime())*int64(time.Second)
}

// hasExpired reports whether the expiry that the client has asked for is over. Only the leader applies the longest absence,
// because it knows whether the client has had a chance to return.
func (s *Session) hasExpired(now int64) bool {
	return !s.Connected && s.Expiry != mqttlog.NeverExpires && now >= s.Since+int64(s.Expiry)*int64(time.Second)
}

// Due returns the log's time at which the leader has to publish the will or, without one, to end the session.
// It returns false if there is no such time. A will waits for its delay or the end of the session (MQTT-3.1.2-8).
func (s *Session) Due() (at int64, ok bool) {
	at = s.ExpiresAt()
	if s.Will != nil && !s.Connected {
		at = min(at, s.Since+int64(s.Will.Delay)*int64(time.Second))
	}
	return at, at != never && !s.deleted
}

// Resumes reports whether a connect at that time of the log continues the session.
func (s *Session) Resumes(c *mqttlog.Command, now int64) bool {
	return !c.Has(mqttlog.Clean) && s.Expiry > 0 && !s.hasExpired(now)
}

// connect gives a connection the session of its client ID. The leader has published the old will before, unless
// this connect cancels it (MQTT-3.1.3-9).
func (r *Registry) connect(c *mqttlog.Command) {
	s := r.sessions[c.ClientID]
	if r.connected[c.From] != nil || (s != nil && c.Has(mqttlog.Late)) {
		r.emit(Event{Kind: mqttlog.Responded, Outcome: mqttlog.Stale, From: c.From, Request: c.Request})
		return
	}
	outcome := mqttlog.Done
	switch {
	case s == nil:
	case !s.Resumes(c, r.all.now):
		if r.all.now >= s.ExpiresAt() {
			s.countExpiry()
		} else {
			s.countUnlessOwner(c.User)
		}
		r.end(s) // MQTT-3.1.2-4
	case s.Connected:
		r.detach(s, s.lastNumber) // MQTT-3.1.4-3
		fallthrough
	default:
		outcome = mqttlog.Resumed
	}
	if outcome != mqttlog.Resumed {
		s = r.newSession(c.ClientID, uint64(r.all.now))
		s.Durable = c.Expiry > 0
	}
	s.changeUser(c.User)
	s.Owner = cmp.Or(s.Owner, c.User)
	s.Expiry = c.Expiry
	s.Will = c.Will
	s.Since = r.all.now
	s.windowLimit = min(int(c.Window), maxWindow)
	s.sharedWindow = min(int(c.SharedWindow), s.windowLimit)
	s.splits = c.Has(mqttlog.SplitsByIdentifier) && r.all.Level() >= feature.CopyPerIdentifier
	s.Holder = c.From
	r.attach(s)
	s.measure()
	r.all.touch(s)
	r.emit(Event{Kind: mqttlog.Connected, Outcome: outcome, Flags: c.Flags, From: c.From, Request: c.Request, Session: s})
	r.announceReplays(s)
	if s.Bridge != nil {
		r.attachBridge(s)
	}
	r.fill(s)
	for _, sub := range s.groups {
		r.collectShared(sub)
	}
}

// countUnlessOwner counts the queue as lost if a user is about to end the session of another.
func (s *Session) countUnlessOwner(user string) {
	if s.Owner != "" && s.Owner != user && s.Messages() > 0 {
		s.countLosses(mqttlog.OtherUser, s.Messages())
	}
	s.countForeign(user, s.Subscriptions...)
}

func (r *Registry) newSession(clientID string, serial uint64) *Session {
	s := &Session{ClientID: clientID}
	s.queue = queue{saved: saved{serial: serial}, registry: r, session: s}
	r.sessions[clientID] = s
	r.clientIDs.Add(clientID)
	r.addIfSeparate(s)
	return s
}

func (r *Registry) attach(s *Session) {
	s.Connected = true
	s.readyIn = 0
	s.revokeCredit()
	r.inWindows += uint64(len(s.window))
	r.connected[s.Holder] = s
	r.hosts[s.Holder.Host]++
}

// disconnect applies the end of a connection, as its member has reported it.
func (r *Registry) disconnect(s *Session, c *mqttlog.Command) {
	if !c.Has(mqttlog.WithWill) {
		s.Will = nil // MQTT-3.1.2-10
	}
	if s.Expiry > 0 {
		s.Expiry = c.Expiry
	}
	s.measure()
	r.detach(s, c.Sent)
	r.passOnShared(s)
}

// endHost ends the connections of a broker that is gone. Nobody knows which deliveries they have sent.
func (r *Registry) endHost(host uint64) {
	if r.hosts[host] == 0 {
		return
	}
	ended := slices.DeleteFunc(r.Sessions(), func(s *Session) bool { return !s.Connected || s.Holder.Host != host })
	for _, s := range ended {
		r.detach(s, s.lastNumber)
	}
	for _, s := range ended {
		r.passOnShared(s)
	}
}

// detach ends the connection of a session. It has sent no delivery with a number above sent.
func (r *Registry) detach(s *Session, sent uint64) {
	r.unlink(s, 0)
	if s.Bridge != nil {
		r.detachBridge(s)
	} else {
		r.takeBack(s, max(s.Resend, min(sent, s.lastNumber)))
	}
	if s.Expiry == 0 {
		s.countUnlessOwner(s.User)
	}
	switch {
	case s.Expiry > 0:
	case s.Will == nil:
		r.end(s)
		return
	default:
		r.strip(s) // only the will is left
	}
	r.all.touch(s)
	r.emit(Event{Kind: mqttlog.Rescheduled, Session: s})
}

func (r *Registry) unlink(s *Session, flags mqttlog.Flags) {
	s.Connected = false
	r.all.unpause(s)
	r.inWindows -= uint64(len(s.window))
	s.Since = r.all.now
	delete(r.connected, s.Holder)
	r.hosts[s.Holder.Host]--
	if r.hosts[s.Holder.Host] == 0 {
		delete(r.hosts, s.Holder.Host)
	}
	r.emit(Event{Kind: mqttlog.Detached, Flags: flags, From: s.Holder, Session: s})
}

// endSession applies an expiry, or the order of an administrator.
func (r *Registry) endSession(c *mqttlog.Command) {
	s := r.sessions[c.ClientID]
	switch {
	case s == nil:
		r.respond(c, mqttlog.NotFound)
	case !c.Has(mqttlog.Expired):
		if s.Connected {
			r.unlink(s, mqttlog.Deleted)
		}
		s.losses = nil // a full ledger would keep them without their client ID
		if r.shares() {
			for _, g := range s.SoleGroups() {
				g.losses = nil
			}
		}
		r.end(s)
		r.ledger.forget(r, c.ClientID)
		r.respond(c, mqttlog.Done)
	case s.Will == nil && s.ExpiresAt() <= r.all.now:
		s.countExpiry()
		r.end(s)
	default:
		r.emit(Event{Kind: mqttlog.Rescheduled, Session: s})
	}
}

// end removes a session. Its earlier losses stay in the ledger.
func (r *Registry) end(s *Session) {
	if s.Connected {
		r.unlink(s, 0)
	}
	r.strip(s)
	r.ledger.inherit(&s.queue)
	delete(r.sessions, s.ClientID)
	r.clientIDs.Remove(s.ClientID)
	r.removeIfSeparate(s)
	if s.Bridge != nil {
		r.bridges = without(r.bridges, s)
	}
	r.all.forget(s)
	s.Will = nil
	s.measure()
	r.emit(Event{Kind: mqttlog.Ended, Session: s})
}

// strip removes the messages and the subscriptions of a session without a connection.
func (r *Registry) strip(s *Session) {
	r.returnShared(s.waiting, func(*Delivery) bool { return true })
	r.returnShared(s.parked, func(*Delivery) bool { return true })
	// Another client must not get a message with QoS 2 that this one may have (MQTT-4.8.2-5).
	r.returnShared(s.window, func(d *Delivery) bool { return d.QoS == 1 })
	s.clear()
	for len(s.Subscriptions) > 0 {
		r.unsubscribe(s, &s.Subscriptions[len(s.Subscriptions)-1].Subscription)
	}
	s.forgetUnreleased()
	s.measure()
}
