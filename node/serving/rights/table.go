package rights

import (
	"cmp"
	"errors"
	"math"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

const (
	// OwnerKey is the key of a consumer's metadata that names the restricted user who has created it. It is kept there, where
	// every release looks for it, but it is no part of the configuration that clients compare or update.
	OwnerKey = machine.OwnerKey
	// PrivateInboxPrefix and a user's name begin the inboxes of that user.
	PrivateInboxPrefix = "_REPLY."
	// SharedInboxPrefix begins the inboxes that clients use by default.
	SharedInboxPrefix = "_INBOX."
)

// Table has the users of one account by name. It may be nil, and never changes once it is in use.
type Table map[string]*User

// Caller returns the user that a request's header names, or nil if the request is not restricted. A user that the table
// lacks may do nothing.
func (t Table) Caller(header []byte) *User {
	name, marked := callerOf(header)
	if !marked {
		return nil
	}
	if u := t.restricted(string(name)); u != nil {
		return u
	}
	return &User{Name: string(name), unknown: true}
}

// Receiver returns the user for whom messages are sent to a subject: the named user, or else the one whose private inbox
// that is. It returns nil if the table has no such restricted user.
func (t Table) Receiver(name, subject string) *User {
	if name == "" {
		name = InboxOwner(subject)
	}
	return t.restricted(name)
}

func (t Table) restricted(name string) *User {
	if u := t[name]; u != nil && !u.Admin {
		return u
	}
	return nil
}

// ownerOf returns the name of a consumer's owner, or "". Before release 0.6 only the deliver subject showed it.
func ownerOf(config *server.ConsumerConfig) string {
	if owner := config.Metadata[OwnerKey]; owner != "" {
		return owner
	}
	return InboxOwner(config.DeliverSubject)
}

// InboxOwner returns the name of the user whose private inbox a subject is, or "".
func InboxOwner(subject string) string {
	rest, private := strings.CutPrefix(subject, PrivateInboxPrefix)
	name, _, complete := strings.Cut(rest, ".")
	if !private || !complete {
		return ""
	}
	return name
}

// CheckDeliveries returns an error if a push consumer may not deliver its next message, or if no restricted user may pull
// from a pull consumer.
func (t Table) CheckDeliveries(c *machine.Consumer) error {
	if c.Config().DeliverSubject == "" {
		return t.checkPullers(c)
	}
	if err := CheckDestination(t, c); err != nil {
		return err
	}
	_, ofNew := CountRelayable(t, c, 0, 1)
	_, ofRedelivery := CountRelayable(t, c, math.MaxInt64, 1)
	return cmp.Or(ofRedelivery, ofNew)
}

// CheckDestination returns an error if a push consumer may deliver no message at all.
func CheckDestination(t Table, c *machine.Consumer) error {
	if c.RelaysInto() != nil {
		return t.checkRelay(c)
	}
	return t.CheckPush(c.Stream(), c.Config())
}

// checkPullers returns nil for an account without restricted users, and for a consumer that an administrator owns.
func (t Table) checkPullers(c *machine.Consumer) error {
	s, config := c.Stream(), c.Config()
	isRestricted := false
	for _, u := range t {
		if !u.Admin && u.Consumes(Consumer{s.Name(), config.Name}) {
			return nil
		}
		isRestricted = isRestricted || !u.Admin
	}
	switch owner := t[ownerOf(config)]; {
	case !isRestricted || (owner != nil && owner.Admin):
		return nil
	case owner != nil:
		return owner.checkReceive(s, config)
	}
	return errors.New("no [[user]] without admin may pull from it; add it to the consume of its worker's user")
}

// CheckPush returns an error if a push consumer would deliver to a user who may not receive its messages.
//
// A private inbox names its receiver. On any other subject, the permissions of the subscribers decide. But the owner may have
// chosen a subject to which it subscribes itself. So it counts as a receiver while it may, unless the consumer is protected.
func (t Table) CheckPush(s *machine.Stream, config *server.ConsumerConfig) error {
	c, to := Consumer{s.Name(), config.Name}, config.DeliverSubject
	owner, receiver := t.restricted(ownerOf(config)), t.restricted(InboxOwner(to))
	if InboxOwner(to) == "" && owner != nil && owner.subscribes(to) && !owner.isProtected(c) {
		receiver = owner
	}
	switch {
	case receiver == nil:
		return nil
	case receiver == owner && !owner.Consumes(c): // a reader answers for its dead letters too
		return cmp.Or(owner.checkReceive(s, config), owner.checkDestinations(config, &server.ConsumerConfig{DeliverSubject: to}))
	}
	return receiver.checkReceive(s, config)
}

// NextOwner returns the owner of a consumer after a request has given it a configuration, or "". The caller is nil unless it is
// restricted. Existing is nil for a new consumer.
//
// Only an administrator names an owner. Otherwise the owner stays until somebody chooses another deliver subject.
func NextOwner(caller *User, s *machine.Stream, config, existing *server.ConsumerConfig) string {
	named, isNamed := config.Metadata[OwnerKey]
	switch {
	case caller == nil && isNamed:
		return named
	case existing != nil && config.DeliverSubject == existing.DeliverSubject:
		return existing.Metadata[OwnerKey]
	case caller == nil:
		return ""
	}
	relays := config.DeliverSubject != "" && s.Account().Match([]byte(config.DeliverSubject)) != nil
	if caller.isProtected(Consumer{s.Name(), config.Name}) && !relays {
		return ""
	}
	return caller.Name
}
