package broker

import (
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
)

// The machine queues only the messages that the user of a subscription may read. The leader logs those rights from its own
// configuration. So a reload also reaches the absent sessions, which have no connection that could be asked.

// Users are the users of one configuration. They never change, and must be comparable.
type Users interface {
	// Rights returns what a client may read within a filter. Unknown rights narrow nothing.
	Rights(login, clientID, pattern string) mqttlog.Rights
	// MayPublish reports whether a client may publish on a subject. Unknown rights forbid nothing.
	MayPublish(login, clientID, subject string) bool
	// AreSame reports whether two logins are one user's, as before and after a change of its password.
	AreSame(login, other string) bool
	// NameOf returns the user of a login, whatever its password, or "" if the login is anonymous.
	NameOf(login string) string
	// IsDeleted reports whether a reload has removed the user.
	IsDeleted(login string) bool
	// Lacks reports whether the configuration lists all users, and not this one.
	Lacks(login string) bool
}

// users returns nil if they are not known.
func (s *shared) users() Users {
	if s.Users == nil {
		return nil
	}
	return s.Users()
}

func (s *shared) isDeleted(login string) bool {
	users := s.users()
	return users != nil && users.IsDeleted(login)
}

// sharesQueues reports whether the account has the queues of feature.SharedQueues. The queues of an old store keep their form
// after the raise of the level, until a leader has logged its limits.
func (s *shared) sharesQueues() bool { return s.registry() != nil && s.registry().Limits.AreShared() }

// maxReviewed is about the number of subscriptions whose rights one turn of the loop compares.
const maxReviewed = 1024

// rightsReview brings the logged rights up to date.
type rightsReview struct {
	users   Users    // whose rights the log has or is getting
	pending []string // client IDs
	// The review waits for the batch after, which is the last one with rights of earlier Users.
	after, restrictIn uint64
}

// rightsOf returns the rights for a subscription of a session, which may be nil.
func (l *leader) rightsOf(s *machine.MQTTSession, pattern string) mqttlog.Rights {
	users := l.users()
	if s == nil || users == nil || !l.sharesQueues() || s.IsBridge() {
		return ""
	}
	return users.Rights(s.User, mqttlog.PresentedID(s.ClientID), pattern)
}

func (l *leader) hasRightsToReview() bool {
	return len(l.rights.pending) > 0 && l.batcher.Decided(l.rights.after)
}

// reviewSession follows a connect, which may have changed the user.
func (l *leader) reviewSession(s *machine.MQTTSession) {
	if l.rights.users != nil && len(s.Subscriptions) > 0 {
		l.rights.pending = append(l.rights.pending, s.ClientID)
	}
}

func (l *leader) reviewRights() {
	review, users := &l.rights, l.users()
	if users == nil || !l.sharesQueues() {
		review.pending = nil
		return
	}
	if users != review.users {
		previous := review.users
		review.users = users
		review.after = max(l.subscribeIn, review.restrictIn)
		review.pending = nil
		// A subscription in flight may be the first of its session.
		for _, s := range l.registry().Sessions() {
			review.pending = append(review.pending, s.ClientID)
			l.reviewWill(s, previous, users)
		}
	}
	for work := 0; work < maxReviewed && l.hasRightsToReview(); work++ {
		s := l.registry().Session(review.pending[0])
		review.pending = review.pending[1:]
		if s != nil {
			l.restrict(s, users)
			work += len(s.Subscriptions)
		}
	}
}

// reviewWill drops the delayed will of an absent client that has lost the right to it. The previous users may be nil.
// They must have had that right, because a mapping may have led the will to a subject for which it needs none.
func (l *leader) reviewWill(s *machine.MQTTSession, previous, users Users) {
	if previous == nil || s.Connected || !l.hasWill(s) {
		return
	}
	clientID := mqttlog.PresentedID(s.ClientID)
	if previous.MayPublish(s.User, clientID, s.Will.Subject) && !users.MayPublish(s.User, clientID, s.Will.Subject) {
		l.forgetWill(s, "its user has lost the right to its topic")
	}
}

// restrict logs the rights of a session's user. It inherits the subscriptions of a user that is gone, as after a change of its name.
func (l *leader) restrict(s *machine.MQTTSession, users Users) {
	inherits := func(maker string) bool { return maker != "" && users.Lacks(maker) && !users.Lacks(s.User) }
	// These come first, because the machine narrows no filter that overlaps a narrower one of another user.
	for _, sub := range s.Subscriptions {
		if inherits(sub.ForeignMaker()) {
			l.writeRights(s, &sub.Subscription, sub.Rights)
		}
	}
	for _, sub := range s.Subscriptions {
		rights, maker := l.rightsOf(s, sub.Pattern), sub.ForeignMaker()
		if rights != sub.Rights && (maker == "" || inherits(maker)) {
			l.writeRights(s, &sub.Subscription, rights)
		}
	}
}

func (l *leader) writeRights(s *machine.MQTTSession, sub *mqttlog.Subscription, rights mqttlog.Rights) {
	l.makeRoom(len(s.ClientID) + len(s.User) + len(rights) + len(sub.Pattern) + len(sub.Group))
	c := mqttlog.Command{Kind: mqttlog.Restrict, ClientID: s.ClientID, User: s.User, Rights: rights, Subscription: *sub}
	l.batcher.Builder().MQTT(&c)
	l.rights.restrictIn = l.batcher.OpenNumber()
}

// sessionUser returns the name under which a session knows the user of a login. So a new password makes nobody a stranger.
// The session may be nil.
func (l *leader) sessionUser(s *machine.MQTTSession, login string) string {
	users := l.users()
	switch {
	case s == nil || users == nil || !l.sharesQueues():
	case users.AreSame(s.Owner, login):
		return s.Owner
	case users.AreSame(s.User, login):
		return s.User
	}
	return login
}

// forgetWill removes a will without publishing it.
func (l *leader) forgetWill(s *machine.MQTTSession, why string) {
	l.Logger.Info("MQTT will not published: "+why, "client", s.ClientID, "user", s.User)
	l.writeOwn(&mqttlog.Command{Kind: mqttlog.ForgetWill, From: s.Holder, ClientID: s.ClientID})
	l.noteEndedWill(s)
}
