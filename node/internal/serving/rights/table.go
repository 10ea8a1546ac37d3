package rights

import (
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

const (
	// OwnerKey is the key of a consumer's metadata that names the restricted user who has created it.
	OwnerKey = "holdfast.owner"
	// PrivateInboxPrefix and a user's name begin the inboxes of that user.
	PrivateInboxPrefix = "_REPLY."
	// SharedInboxPrefix begins the inboxes that clients use by default.
	SharedInboxPrefix = "_INBOX."
)

// Table has the restricted users of one account by name. It may be nil, and never changes once it is in use.
type Table map[string]*User

// Caller returns the user that a request's header names, or nil if the request is not restricted. A user that the table
// lacks may do nothing.
func (t Table) Caller(header []byte) *User {
	name, marked := callerOf(header)
	if !marked {
		return nil
	}
	if u := t[string(name)]; u != nil {
		return u
	}
	return &User{Name: string(name), unknown: true}
}

// Receiver returns the user for whom messages are sent to a subject: the named user, or else the one whose private inbox
// that is. It returns nil if the table has no such user.
func (t Table) Receiver(name, subject string) *User {
	if name == "" {
		name = inboxOwner(subject)
	}
	return t[name]
}

// ownerOf returns the name of a consumer's owner, or "". Before release 0.6 only the deliver subject showed it.
func ownerOf(config *server.ConsumerConfig) string {
	if owner := config.Metadata[OwnerKey]; owner != "" {
		return owner
	}
	return inboxOwner(config.DeliverSubject)
}

// inboxOwner returns the name of the user whose private inbox a subject is, or "".
func inboxOwner(subject string) string {
	rest, private := strings.CutPrefix(subject, PrivateInboxPrefix)
	name, _, complete := strings.Cut(rest, ".")
	if !private || !complete {
		return ""
	}
	return name
}

// CheckPush returns an error if a push consumer would deliver for a user who may not use it.
func (t Table) CheckPush(s *machine.Stream, config *server.ConsumerConfig, level int) error {
	if u := t[ownerOf(config)]; u != nil {
		return u.CheckUse(s, config, level)
	}
	return nil
}

// NextOwner returns the owner of a consumer after a caller has given it a configuration, or "". Existing is nil for a new
// consumer. An owner stays while it may use the consumer, so that two users who create the same consumer do not conflict.
func (t Table) NextOwner(caller *User, s *machine.Stream, config, existing *server.ConsumerConfig, level int) string {
	if existing != nil {
		owner := existing.Metadata[OwnerKey]
		lapsed := t[owner] != nil && t[owner].CheckUse(s, existing, level) != nil
		if !lapsed && config.DeliverSubject == existing.DeliverSubject {
			return owner
		}
	}
	if caller.isProtected(Consumer{s.Name(), config.Name}) {
		return ""
	}
	return caller.Name
}
