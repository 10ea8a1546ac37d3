package broker

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
)

// The rule: while messages wait in a session, a user without a claim to them can neither take nor erase them. Such a stranger is
// not refused, because it may be the device itself, with a new user. It gets a session of its own.
//
// The log, the other members and the operators know that session and its connection as ID$user:NAME. So it needs no other state.

// userMark stands between those two parts. No client may have it in its ID.
const userMark = "$user:"

// presentedID returns the client ID that the device of a session has sent. The patterns of an ACL need it.
func presentedID(sessionID string) string {
	clientID, _, _ := strings.Cut(sessionID, userMark)
	return clientID
}

// chooseSession gives a new connection the ID of its session.
func (h *host) chooseSession(c *conn) {
	login, common := c.link.Login().User, h.registry().Session(c.clientID)
	if c.line != nil || c.terms.isNamedByHost || (common != nil && h.hasUsed(login, common)) {
		return
	}
	ownID := c.clientID + userMark + cmp.Or(h.nameOf(login), login)
	own := h.registry().Session(ownID)
	switch {
	case hasWaitingMessages(own):
		c.clientID = ownID
	case !hasWaitingMessages(common):
		if own != nil || h.byID[ownID] != nil {
			c.clientID = ownID
		}
	case !h.mayReadSession(c, common) && h.canQueueFor(c, ownID):
		h.log(slog.LevelWarn, "MQTT client gets a session of its own, because messages wait for another user with its client ID",
			"client", c.clientID, "user", login, "owner", common.Owner, "session", ownID)
		c.clientID = ownID
	}
}

// hasWaitingMessages reports whether messages would end with a session, which may be nil.
func hasWaitingMessages(s *machine.MQTTSession) bool {
	if s == nil {
		return false
	}
	for _, g := range s.SoleGroups() {
		if g.Messages() > 0 {
			return true
		}
	}
	return s.Messages() > 0
}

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

// mayReadSession reports whether a connection may read all that the filters of a session queue. An import or a renamed user can
// leave a session without a known owner. A right to any of its topics then suffices, or its device would never get those messages.
func (h *host) mayReadSession(c *conn, s *machine.MQTTSession) bool {
	users := h.users()
	hasOwner := h.nameOf(s.Owner) != "" && (users == nil || !users.Lacks(s.Owner))
	if len(s.Subscriptions) == 0 {
		return !hasOwner
	}
	readsSome, readsAll := false, true
	for _, sub := range s.Subscriptions {
		some, all := c.link.MayRead(sub.Pattern, sub.Group)
		// The filter may be wider than the rights of its user. Equal rights then cover its queue.
		isEqual := some && sub.Rights != "" && users != nil && users.Rights(c.link.Login().User, c.clientID, sub.Pattern) == sub.Rights
		readsSome = readsSome || some
		readsAll = readsAll && (all || isEqual)
	}
	return readsSome && (readsAll || !hasOwner)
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
