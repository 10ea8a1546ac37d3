package rights

import (
	"cmp"
	"errors"
	"fmt"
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
		name = inboxOwner(subject)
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

// CheckDeliveries returns an error if a push consumer may not deliver, or if no restricted user may pull from a pull consumer.
func (t Table) CheckDeliveries(c *machine.Consumer) error {
	switch {
	case c.Config().DeliverSubject == "":
		return t.checkPullers(c)
	case c.RelaysInto() != nil:
		return t.checkRelay(c)
	}
	return t.CheckPush(c.Stream(), c.Config(), 0)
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
//
// The last argument is unused. It stays because jetstream.Options has released the signature, as it has that of NextOwner.
func (t Table) CheckPush(s *machine.Stream, config *server.ConsumerConfig, _ int) error {
	c, to := Consumer{s.Name(), config.Name}, config.DeliverSubject
	owner, receiver := t.restricted(ownerOf(config)), t.restricted(inboxOwner(to))
	if inboxOwner(to) == "" && owner != nil && owner.subscribes(to) && !owner.isProtected(c) {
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

// relayOwner returns the restricted user who answers for deliveries into another stream, or nil. Such a delivery has no receiver.
func (t Table) relayOwner(name string) (*User, error) {
	if name != "" && t[name] == nil {
		return nil, fmt.Errorf("its owner %.80q is not a [[user]]; delete the consumer, or set its metadata %s to another user", name, OwnerKey)
	}
	return t.restricted(name), nil
}

// checkRelay returns an error if a push consumer may not deliver into another stream.
func (t Table) checkRelay(c *machine.Consumer) error {
	owner, err := t.relayOwner(c.RelayOwner())
	if owner == nil {
		return err
	}
	if to := c.Config().DeliverSubject; !owner.publishes(to) {
		return owner.refuseStoring(to)
	}
	return owner.checkReceive(c.Stream(), c.Config())
}

// CheckRelayed is for each message that a push consumer has delivered into a stream, which stores it under its original
// subject. If others may write that subject to the stream, the consumer's owner must have the right to it.
func (t Table) CheckRelayed(ownerName string, into *machine.Stream, subject []byte) error {
	if ownerName == "" {
		return nil
	}
	config := into.Config()
	isShared := into.Account().Match(subject) == into || len(config.Sources) > 0 || config.SubjectTransform != nil
	if !isShared {
		return nil
	}
	owner, err := t.relayOwner(ownerName)
	if owner == nil || owner.publishes(string(subject)) || coversBucket(owner.WriteBuckets, into.Name()) {
		return err
	}
	return owner.refuseStoring(string(subject))
}

func (u *User) refuseStoring(subject string) error {
	return u.refuse("have messages stored on %.200q; add that subject to the user's publish", subject)
}

// NextOwner returns the owner of a consumer after a request has given it a configuration, or "". The caller is nil unless it is
// restricted. Existing is nil for a new consumer.
//
// Only an administrator names an owner. Otherwise the owner stays until somebody chooses another deliver subject.
func (Table) NextOwner(caller *User, s *machine.Stream, config, existing *server.ConsumerConfig, _ int) string {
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
