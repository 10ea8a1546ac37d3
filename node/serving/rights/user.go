package rights

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// Consumer names a consumer. In a user's table, either name may be *.
type Consumer struct{ Stream, Name string }

// Covers reports whether the names of c match those of another consumer.
func (c Consumer) Covers(other Consumer) bool {
	return covers(c.Stream, other.Stream) && covers(c.Name, other.Name)
}

func covers(pattern, name string) bool { return pattern == "*" || pattern == name }

// User is the table of a restricted user. Each Check method returns an error that names the remedy.
type User struct {
	Name string
	// Admin marks a user that is not restricted. A Table has only its name, because it may own a consumer.
	Admin bool
	// Publish has the subjects of the table, and Denied those that stay closed although a wildcard there matches them.
	Publish, Denied []string
	Subscribe       []string
	Receives        []string // the allowances of its permission to subscribe, with its inboxes
	SharedInbox     bool     // the user may subscribe to the inboxes below SharedInboxPrefix

	Consume                   []Consumer
	Read                      []string // streams
	ReadBuckets, WriteBuckets []string

	// Protected has as its keys the consumers of the account that are declared, or that a consume list names. No reader
	// owns them.
	Protected map[Consumer]string

	unknown bool
}

func (u *User) isProtected(c Consumer) bool {
	_, protected := u.Protected[c]
	return protected
}

// Lists reports whether the user's publish list names a subject of JetStream itself. The user may then send there
// whatever it likes. A wildcard as the first token names no such subject.
func (u *User) Lists(subject string) bool {
	return slices.ContainsFunc(u.Publish, func(filter string) bool {
		return filter[0] == '$' && server.SubjectMatchesFilter(subject, filter)
	})
}

func (u *User) refuse(format string, args ...any) error {
	if u.unknown {
		return fmt.Errorf("user %.80q is not in the configuration of every member; deploy it, or add its table there and reload", u.Name)
	}
	return fmt.Errorf("user %s may not %s", u.Name, fmt.Sprintf(format, args...))
}

var refusalStart = regexp.MustCompile(`^user (\S+ may not|".*" is not in the configuration) `)

// IsRefusal reports whether a text is that of an error of a Check method.
func IsRefusal(text string) bool { return refusalStart.MatchString(text) }

// coversBucket reports whether a stream is a key-value bucket or an object store of a list.
func coversBucket(buckets []string, stream string) bool {
	bucket, found := strings.CutPrefix(stream, "KV_")
	if !found {
		bucket, found = strings.CutPrefix(stream, "OBJ_")
	}
	return found && slices.ContainsFunc(buckets, func(pattern string) bool { return covers(pattern, bucket) })
}

func (u *User) reads(stream string) bool {
	return slices.ContainsFunc(u.Read, func(pattern string) bool { return covers(pattern, stream) }) ||
		coversBucket(u.ReadBuckets, stream) || coversBucket(u.WriteBuckets, stream)
}

// Consumes reports whether the user's consume list covers a consumer. Its owner and its settings do not matter then.
func (u *User) Consumes(c Consumer) bool {
	return slices.ContainsFunc(u.Consume, func(pattern Consumer) bool { return pattern.Covers(c) })
}

// CheckRead is for a request that gets messages of a stream, or that lists or manages its consumers.
func (u *User) CheckRead(stream string) error {
	if u.reads(stream) {
		return nil
	}
	return u.refuse("read stream %q; add it to the user's read or read_buckets", stream)
}

// CheckInspect is for a request that describes a stream, without the subjects of its messages.
func (u *User) CheckInspect(stream string) error {
	if slices.ContainsFunc(u.Consume, func(c Consumer) bool { return covers(c.Stream, stream) }) {
		return nil
	}
	return u.CheckRead(stream)
}

// CheckPurge is for a purge, with which clients compact a bucket and delete an object.
func (u *User) CheckPurge(stream string) error {
	if coversBucket(u.WriteBuckets, stream) {
		return nil
	}
	return u.refuse("purge stream %q; that needs admin, or write_buckets if it is a bucket", stream)
}

// CheckAdmin is for a request that no role allows.
func (u *User) CheckAdmin(subject string) error {
	return u.refuse("send %.200q; that needs admin", subject)
}

// CheckName is the part of CheckOwner that needs no state.
func (u *User) CheckName(c Consumer) error {
	switch {
	case u.Consumes(c):
		return nil
	case u.isProtected(c) || u.isProtected(Consumer{"*", c.Name}) || !u.reads(c.Stream):
		return u.refuse("use consumer %q of stream %q; add it to the user's consume", c.Name, c.Stream)
	}
	return nil
}

// CheckOwner is for a request that changes or deletes a consumer.
func (u *User) CheckOwner(s *machine.Stream, config *server.ConsumerConfig) error {
	c := Consumer{s.Name(), config.Name}
	if err := u.CheckName(c); err != nil {
		return err
	}
	if ownerOf(config) == u.Name || u.Consumes(c) {
		return nil
	}
	return u.refuse("use consumer %q of stream %q, which is not its own; choose another name, or add it to the user's consume", c.Name, c.Stream)
}

// CheckUse is for a request that receives from a consumer, or that acknowledges its messages.
func (u *User) CheckUse(s *machine.Stream, config *server.ConsumerConfig) error {
	if u.Consumes(Consumer{s.Name(), config.Name}) {
		return nil
	}
	if err := u.CheckOwner(s, config); err != nil {
		return err
	}
	return u.CheckConfig(s, config, nil)
}

// CheckConfig is for the configuration that a request gives to a consumer. Existing is nil for a new consumer. The caller
// checks an existing one with CheckOwner.
func (u *User) CheckConfig(s *machine.Stream, config, existing *server.ConsumerConfig) error {
	if !u.Consumes(Consumer{s.Name(), config.Name}) {
		existing = nil // a reader answers for the earlier destinations too
	}
	return cmp.Or(u.checkReceive(s, config), u.checkDestinations(config, existing))
}

// checkReceive is for the messages of a consumer, whoever owns it.
func (u *User) checkReceive(s *machine.Stream, config *server.ConsumerConfig) error {
	c := Consumer{s.Name(), config.Name}
	if u.Consumes(c) {
		return nil
	}
	if err := u.CheckName(c); err != nil {
		return err
	}
	switch {
	case s.Config().Retention != server.LimitsPolicy:
		return u.refuse("have a consumer on stream %q, where consumers keep and remove messages; get them by sequence, or add the consumer to the user's consume", c.Stream)
	case config.Direct || config.Sourcing:
		return u.refuse("create the consumer of a source or mirror on stream %q; remove direct and sourcing, or add the consumer to the user's consume", c.Stream)
	}
	return nil
}

// checkDestinations checks the subjects to which a consumer sends, unless an earlier configuration has the same. That
// may be nil.
func (u *User) checkDestinations(config, earlier *server.ConsumerConfig) error {
	var deliverSubject, deadLetters string
	if earlier != nil {
		deliverSubject, deadLetters = earlier.DeliverSubject, earlier.Metadata[machine.DeadLetterKey]
	}
	if to := config.DeliverSubject; to != "" && to != deliverSubject && !u.isInbox(to) && !u.publishes(to) {
		return u.refuse("have messages delivered to %q; use an inbox below %s%s, or add the subject to the user's publish", to, PrivateInboxPrefix, u.Name)
	}
	if to := config.Metadata[machine.DeadLetterKey]; to != "" && to != deadLetters && !u.publishes(to) {
		return u.refuse("have dead letters stored on %q; add that subject to the user's publish", to)
	}
	return nil
}

// CheckReply is for the reply subject of a request, which may be "". Responses and pulled messages go there.
func (u *User) CheckReply(reply string) error {
	if reply == "" || u.isInbox(reply) || u.publishes(reply) {
		return nil
	}
	return u.refuse("have responses sent to %.200q; set the inbox prefix %s%s in the client", reply, PrivateInboxPrefix, u.Name)
}

// isInbox reports whether the user receives on a subject, and the subject is an inbox by its first character.
func (u *User) isInbox(subject string) bool {
	if owner := InboxOwner(subject); owner != "" {
		return owner == u.Name
	}
	if u.SharedInbox && strings.HasPrefix(subject, SharedInboxPrefix) {
		return true
	}
	return subject[0] == '_' && matchesAny(u.Subscribe, subject) && !matchesAny(u.Denied, subject)
}

func (u *User) subscribes(subject string) bool {
	return u.isInbox(subject) || matchesAny(u.Subscribe, subject)
}

func (u *User) publishes(subject string) bool {
	return matchesAny(u.Publish, subject) && !matchesAny(u.Denied, subject)
}

func matchesAny(filters []string, subject string) bool {
	return slices.ContainsFunc(filters, func(filter string) bool { return server.SubjectMatchesFilter(subject, filter) })
}
