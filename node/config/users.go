package config

import (
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	"holdfast/internal/mqtt/natsmap"
)

// User is a client's login, and what it may do. It becomes a user of the NATS server, with derived permissions.
// In the lists of streams, consumers and buckets, * stands for every name.
type User struct {
	// Name is also the second token of the user's private inboxes; see InboxPrefix.
	Name string `toml:"name"`
	// PasswordHash is a bcrypt hash. A user has either this or NKey.
	PasswordHash string `toml:"password_hash"`
	// PasswordVersion counts the user's passwords, up to 1,000. Zero is the first. See Logins.
	PasswordVersion int `toml:"password_version"`
	// PreviousPasswordHash is the hash of a password that still works, while clients change to the current one.
	PreviousPasswordHash string `toml:"previous_password_hash"`
	// NKey is the user's public key.
	NKey string `toml:"nkey"`
	// Account is an account of nats.include. Empty: the only account with JetStream.
	Account string `toml:"account"`
	// Admin allows everything in the account, and excludes the lists below.
	Admin bool `toml:"admin"`

	Publish      []string `toml:"publish"`       // subjects
	Subscribe    []string `toml:"subscribe"`     // subjects
	Consume      []string `toml:"consume"`       // STREAM/CONSUMER
	Read         []string `toml:"read"`          // streams
	ReadBuckets  []string `toml:"read_buckets"`  // key-value buckets and object stores
	WriteBuckets []string `toml:"write_buckets"` // the same; the user may read them too

	// SharedInbox is for clients that cannot set InboxPrefix. It lets the user subscribe below _INBOX, where it can
	// also see the responses of all other clients that use that prefix.
	SharedInbox bool `toml:"shared_inbox"`
}

// InboxPrefix returns the prefix of the inboxes that only this user and administrators can subscribe to. It is not
// below _INBOX, so that clients with the usual inboxes can be allowed those without seeing these.
func (u *User) InboxPrefix() string { return "_REPLY." + u.Name }

// maxPasswordVersion bounds the logins of a user.
const maxPasswordVersion = 1000

// Logins returns the names with which a user with a password logs in: NAME, NAME.2 and so on, up to PasswordVersion.
// The last name takes the current password. The others take the previous password if there is one, and otherwise the
// current one too.
//
// The NATS server knows one password for a name, so two passwords need two names. No name ever goes, because the
// server would delete the retained MQTT messages that were published under it.
func (u *User) Logins() []string {
	names := []string{u.Name}
	for version := 2; version <= min(u.PasswordVersion, maxPasswordVersion); version++ {
		names = append(names, u.Name+"."+strconv.Itoa(version))
	}
	return names
}

func (c *Config) checkUsers() {
	names, keys := map[string]string{}, map[string]string{} // the path of the first user with each
	for i := range c.Users {
		u, path := &c.Users[i], element("user", i)
		if u.Name == "" {
			c.source.complain(path, `this [[user]] has no name; add name = "NAME"`)
			continue
		}
		if why := badName(u.Name); why != "" {
			c.source.complain(path+".name", "user name %q: %s", u.Name, why)
		}
		c.checkUnique(names, u.Name, path+".name", "the user name "+u.Name)
		if u.NKey != "" {
			c.checkUnique(keys, u.NKey, path+".nkey", "the nkey of user "+u.Name)
		}
		c.checkLogin(u, path)
		c.checkPasswordChange(u, path)
		c.checkRights(u, path)
		c.noteTopics(u, path+".publish", u.Publish)
		c.noteTopics(u, path+".subscribe", u.Subscribe)
	}
}

func (c *Config) checkUnique(first map[string]string, value, key, title string) {
	if other, taken := first[value]; taken {
		file, line := c.source.locate(c.source.lines.of(other))
		c.source.complain(key, "%s is already used in %s:%d", title, file, line)
		return
	}
	first[value] = key
}

// checkLogin never quotes a wrong value, because it may be a plain password or a seed.
func (c *Config) checkLogin(u *User, path string) {
	switch {
	case (u.PasswordHash == "") == (u.NKey == ""):
		c.source.complain(path, "user %s needs either password_hash or nkey; `holdfast user add` writes a user with a new password", u.Name)
	case u.NKey != "":
		if !nkeys.IsValidPublicUserKey(u.NKey) {
			c.source.complain(path+".nkey", "nkey of user %s must be a user's public key, which begins with U", u.Name)
		}
	case !isHash(u.PasswordHash):
		c.source.complain(path+".password_hash", "password_hash of user %s must be a bcrypt hash, such as `nats server passwd` prints", u.Name)
	}
}

// isHash reports whether the server takes a text for a hash. It takes any other text for a plain password.
func isHash(text string) bool {
	const hashLength = 60
	_, notBcrypt := bcrypt.Cost([]byte(text))
	knownVersion := strings.HasPrefix(text, "$2") && strings.IndexAny(text, "abxy") == 2
	return notBcrypt == nil && knownVersion && len(text) == hashLength
}

func (c *Config) checkPasswordChange(u *User, path string) {
	version, previous := path+".password_version", path+".previous_password_hash"
	switch {
	case u.PasswordVersion < 0 || u.PasswordVersion > maxPasswordVersion:
		c.source.complain(version, "password_version of user %s must be from 1 to %d", u.Name, maxPasswordVersion)
	case u.NKey != "" && (u.PasswordVersion != 0 || u.PreviousPasswordHash != ""):
		c.source.complain(path+".nkey", "user %s has an nkey; remove its password_version and previous_password_hash", u.Name)
	case u.PreviousPasswordHash == "":
	case !isHash(u.PreviousPasswordHash):
		c.source.complain(previous, "previous_password_hash of user %s must be a bcrypt hash", u.Name)
	case u.PasswordVersion < 2:
		c.source.complain(previous, "previous_password_hash of user %s needs a password_version of 2 or more; `holdfast user password` writes both", u.Name)
	default:
		c.source.note(previous, "user %s still accepts its old password; when all its clients have the new one, run `holdfast user password %[1]s --finish`", u.Name)
	}
}

func (c *Config) checkRights(u *User, path string) {
	isConsumer := func(text string) bool {
		stream, consumer, _ := strings.Cut(text, "/")
		return isObjectName(stream) && isObjectName(consumer)
	}
	const subject, bucket = `a subject, such as "orders.>"`, `a bucket's name, or "*"`
	for _, list := range []struct {
		key    string
		values []string
		valid  func(string) bool
		wanted string
	}{
		{"publish", u.Publish, isSubject, subject},
		{"subscribe", u.Subscribe, isSubject, subject},
		{"consume", u.Consume, isConsumer, `STREAM/CONSUMER, such as "ORDERS/worker"`},
		{"read", u.Read, isObjectName, `a stream's name, or "*"`},
		{"read_buckets", u.ReadBuckets, isObjectName, bucket},
		{"write_buckets", u.WriteBuckets, isObjectName, bucket},
	} {
		key := join(path, list.key)
		if u.Admin && len(list.values) > 0 {
			c.source.complain(key, "user %s has admin = true, which allows everything; remove either that or %s", u.Name, list.key)
		}
		for i, value := range list.values {
			if !list.valid(value) {
				c.source.complain(element(key, i), "%s of user %s: %q must be %s", list.key, u.Name, value, list.wanted)
			}
		}
	}
}

// noteTopics refuses nothing, because such a text is a valid subject too.
func (c *Config) noteTopics(u *User, key string, subjects []string) {
	for i, subject := range subjects {
		if mistake, isFound := natsmap.MistakeInRight(subject); isFound {
			c.source.warn(element(key, i), "user %s: %v", u.Name, mistake)
		} else if filter, err := natsmap.ParseFilter(subject); err == nil && natsmap.LooksLikeTopic(subject) {
			c.source.note(element(key, i), `user %s: the subject %q covers no MQTT topic; if you mean that topic filter, write "%s"`,
				u.Name, subject, strings.Join(natsmap.Subscriptions(filter.Pattern), `", "`))
		}
	}
}

func isSubject(text string) bool {
	return server.IsValidSubject(text) && !strings.ContainsFunc(text, isBlank)
}

// isObjectName accepts * and the names of streams and consumers. Each is one token of a subject.
func isObjectName(text string) bool {
	return text == "*" || (isSubject(text) && !strings.ContainsAny(text, `.*>/\`))
}
