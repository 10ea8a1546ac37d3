package broker

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
)

// The rule: a user without a claim to a session can neither continue nor erase it. A claim takes the right to all that the
// subscriptions bring the owner, and to the messages that wait. A stranger is not refused, because it may be the device itself,
// with a new user. It gets a separate session, with the subscriptions that it may have, and keeps that session.
//
// The log, the other members and the operators know that session and its connection as ID$user:NAME. So it needs no other state.
// It keeps that name if another user inherits it.

// maxJudged bounds the waiting messages that one connect visits on the loop.
const maxJudged = 4096

// chooseSession gives a new connection the ID of its session.
func (h *host) chooseSession(c *conn, isClean bool) {
	if c.line != nil || c.terms.isNamedByHost {
		return
	}
	login := c.link.Login().User
	common, ownID := h.registry().Session(c.clientID), h.separateID(c)
	own, orphan := h.registry().Session(ownID), h.findOrphan(c)
	switch {
	case own != nil && !own.IsBlank(): // it would queue for nobody, whatever claim the user has to the other one
		c.clientID = ownID
	case common != nil && h.hasUsed(login, common):
	case orphan != nil && !h.isHeir(c, common):
		c.clientID = orphan.ClientID
	case h.isStranger(c, common) && h.canQueueFor(c, ownID):
		h.log(slog.LevelWarn, "MQTT client gets a session of its own, because that of its client ID is for another user's messages",
			"client", c.clientID, "user", login, "owner", common.Owner, "session", ownID)
		if !isClean {
			c.greeting.inherited = h.readableSubscriptions(c, common)
		}
		c.clientID = ownID
	case !hasWaitingMessages(common) && (own != nil || h.byID[ownID] != nil):
		c.clientID = ownID
	}
}

// separateID returns the ID of the separate session that a connection's user has, or would get.
func (h *host) separateID(c *conn) string {
	login := c.link.Login().User
	for _, s := range h.registry().SeparateSessions(c.clientID) {
		if h.hasUsed(login, s) && !s.IsBlank() {
			return s.ClientID
		}
	}
	id := c.clientID + mqttlog.UserMark + cmp.Or(h.nameOf(login), login)
	// An earlier user of that name may have left its session to an heir.
	for s := h.registry().Session(id); s != nil && !h.hasUsed(login, s) && !h.isOrphan(s); s = h.registry().Session(id) {
		id += "+"
	}
	return id
}

// findOrphan returns a separate session that a connection inherits from a user that is gone, as after a change of its name, or nil.
func (h *host) findOrphan(c *conn) *machine.MQTTSession {
	for _, s := range h.registry().SeparateSessions(c.clientID) {
		if h.isOrphan(s) && h.isHeir(c, s) {
			return s
		}
	}
	return nil
}

// isOrphan reports whether the owner and the last user of a session are gone.
func (h *host) isOrphan(s *machine.MQTTSession) bool {
	users := h.users()
	return users != nil && users.Lacks(s.Owner) && users.Lacks(s.User)
}

// isHeir reports whether a connection may continue a session, and would get anything from it. The session may be nil.
func (h *host) isHeir(c *conn, s *machine.MQTTSession) bool {
	return s != nil && !h.isStranger(c, s) && (hasWaitingMessages(s) || len(h.readableSubscriptions(c, s)) > 0)
}

// isStranger reports whether a connection must leave the session of another user alone. The session may be nil.
func (h *host) isStranger(c *conn, s *machine.MQTTSession) bool {
	switch {
	case hasWaitingMessages(s) && !h.mayReadBacklog(c, s):
		return true
	case s == nil || !s.Durable:
		return false
	case s.IsBlank() && s.Will != nil: // the will is all that it has, and a resumption would cancel it
		_, mayPublish := c.link.Resolve(s.Will.Subject)
		return !mayPublish
	}
	return h.readsLessThanOwner(c, s)
}

// hasWaitingMessages reports whether messages would end with a session, which may be nil.
func hasWaitingMessages(s *machine.MQTTSession) bool { return s != nil && s.Backlog() > 0 }

// nameOf returns the user of a login, or "" for an anonymous one.
func (h *host) nameOf(login string) string {
	if users := h.users(); users != nil {
		return users.NameOf(login)
	}
	return login
}

// hasUsed reports whether a login is that of a session's owner, or of its last user.
func (h *host) hasUsed(login string, s *machine.MQTTSession) bool {
	users := h.users()
	return slices.ContainsFunc([]string{s.Owner, s.User}, func(other string) bool {
		return other == login || (users != nil && users.AreSame(other, login))
	})
}

// mayReadBacklog reports whether a connection may read some of the messages that wait in a session, and each one that the owner
// may still read. It judges only the start of a long queue.
func (h *host) mayReadBacklog(c *conn, s *machine.MQTTSession) (readsSome bool) {
	judged := 0
	for subject, group := range s.BacklogSubjects() {
		switch {
		case judged == maxJudged:
			return readsSome
		case c.link.MayReceive(subject, group, ""):
			readsSome = true
		case h.hasOwner(s) && h.rightsWithin(s.Owner, s, subject).Permit(subject):
			return false
		}
		judged++
	}
	return readsSome
}

// hasOwner reports whether the owner of a session can still return. An import can leave it without one.
func (h *host) hasOwner(s *machine.MQTTSession) bool {
	users := h.users()
	return s.Owner != "" && (users == nil || !users.Lacks(s.Owner))
}

// rightsWithin returns what a user with the client ID of a session may read within a pattern.
func (h *host) rightsWithin(login string, s *machine.MQTTSession, pattern string) mqttlog.Rights {
	if users := h.users(); users != nil {
		return users.Rights(login, s.ClientID, pattern)
	}
	return ""
}

// rightsIn returns what a connection may read within a subscription of a session.
func (h *host) rightsIn(c *conn, s *machine.MQTTSession, sub *mqttlog.Subscription) mqttlog.Rights {
	if !c.link.MaySubscribe(sub.Pattern, sub.Group) {
		return noRights
	}
	return h.rightsWithin(c.link.Login().User, s, sub.Pattern)
}

// readsLessThanOwner reports whether a subscription of a session brings its owner something that a connection may not read.
func (h *host) readsLessThanOwner(c *conn, s *machine.MQTTSession) bool {
	if !h.hasOwner(s) {
		return false
	}
	for _, sub := range s.Subscriptions {
		if permitMore(h.rightsWithin(s.Owner, s, sub.Pattern), h.rightsIn(c, s, &sub.Subscription), sub.Pattern) {
			return true
		}
	}
	return false
}

// readableSubscriptions returns the subscriptions of a session through which a connection may read anything.
func (h *host) readableSubscriptions(c *conn, s *machine.MQTTSession) (readable []mqttlog.Subscription) {
	for _, sub := range s.Subscriptions {
		if permitMore(h.rightsIn(c, s, &sub.Subscription), noRights, sub.Pattern) {
			readable = append(readable, sub.Subscription)
		}
	}
	return readable
}

var noRights = mqttlog.Rights("").Deny(">")

// permitMore reports whether some rights permit a subject within a pattern that others forbid. It tries the subjects of each
// rule, with wildcards as tokens that no rule names. So it misses a subject that only the crossing of two rules describes.
func permitMore(some, others mqttlog.Rights, pattern string) bool {
	if some == others {
		return false
	}
	rules := slices.Concat([]string{">"}, some.Patterns(), others.Patterns())
	return slices.ContainsFunc(natsmap.Narrow(pattern, rules), func(subject string) bool {
		subject = strings.Replace(subject, ">", "*.*.*.*", 1)
		return some.Permit(subject) && !others.Permit(subject)
	})
}

// inherit gives a stranger subscriptions as if it had asked for them, because a device may subscribe only once in its life.
func (h *host) inherit(c *conn, subscriptions []mqttlog.Subscription) {
	if len(subscriptions) == 0 {
		return
	}
	f := &filterRequest{reasons: make([]packet.Reason, len(subscriptions)), synced: true, isInherited: true}
	for i := range subscriptions {
		h.subscribeTo(c, f, &subscriptions[i], i, packet.SendNoRetained)
	}
	h.push(c, request{response: packet.SubAck, filters: f, done: f.isDone()})
}

// canQueueFor reports whether each leader would queue the right messages for a session with that ID. A leader of 1.1 would fill the
// patterns of an ACL with all of it.
func (h *host) canQueueFor(c *conn, ownID string) bool {
	users, login := h.users(), c.link.Login().User
	if h.Machine.Level() >= feature.OwnSessions || !h.hasPeers || c.terms.expiry == 0 || users == nil {
		return true
	}
	rightsAs := func(clientID string) mqttlog.Rights { return users.Rights(login, clientID, ">") }
	return rightsAs(ownID) == rightsAs(c.clientID)
}
