package broker

import (
	"cmp"
	"log/slog"
	"slices"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
)

// The rule: while messages wait in a session, a user without a claim to them can neither take nor erase them. Such a stranger is
// not refused, because it may be the device itself, with a new user. It gets a session of its own.
//
// The log, the other members and the operators know that session and its connection as ID$user:NAME. So it needs no other state.

// chooseSession gives a new connection the ID of its session.
func (h *host) chooseSession(c *conn) {
	login, common := c.link.Login().User, h.registry().Session(c.clientID)
	if c.line != nil || c.terms.isNamedByHost || (common != nil && h.hasUsed(login, common)) {
		return
	}
	ownID := c.clientID + mqttlog.UserMark + cmp.Or(h.nameOf(login), login)
	own := h.registry().Session(ownID)
	switch {
	case hasWaitingMessages(own):
		c.clientID = ownID
	case !hasWaitingMessages(common):
		if own != nil || h.byID[ownID] != nil {
			c.clientID = ownID
		}
	case !h.mayReadBacklog(c, common) && h.canQueueFor(c, ownID):
		h.log(slog.LevelWarn, "MQTT client gets a session of its own, because messages wait for another user with its client ID",
			"client", c.clientID, "user", login, "owner", common.Owner, "session", ownID)
		c.clientID = ownID
	}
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
// may still read. The filters do not matter, because they may be wider than the rights of any user.
func (h *host) mayReadBacklog(c *conn, s *machine.MQTTSession) (readsSome bool) {
	for subject, group := range s.BacklogSubjects() {
		if c.link.MayReceive(subject, group, "") {
			readsSome = true
		} else if h.mayOwnerRead(s, subject) {
			return false
		}
	}
	return readsSome
}

// mayOwnerRead reports whether a session has an owner who may read a subject. An import can leave it without one.
func (h *host) mayOwnerRead(s *machine.MQTTSession, subject string) bool {
	users := h.users()
	if s.Owner == "" || users == nil {
		return s.Owner != ""
	}
	return !users.Lacks(s.Owner) && users.Rights(s.Owner, s.ClientID, subject).Permit(subject)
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
