package access

import (
	"crypto/x509"
	"errors"
	"slices"
	"strings"

	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/passwords"
)

// parsePasswords skips a bad line, as Mosquitto does. No warning quotes the line, which may have a plain password.
func (ld *loader) parsePasswords(file string, content []byte) map[string]passwords.Hash {
	users, firstLines := map[string]passwords.Hash{}, map[string]int{}
	for number, text := range conf.Lines(content) {
		name, rest, _ := strings.Cut(text, ":")
		written, _, _ := strings.Cut(rest, ":")
		name = strings.TrimRight(name, " \t")
		hash, err := passwords.Parse(strings.TrimSpace(written))
		earlier, isRepeated := users[name]
		switch line := (conf.Line{File: file, Number: number}); {
		case name == "" || written == "":
			ld.warn(line.Problemf("this line admits nobody, because it is not USER:HASH"))
		case err != nil:
			ld.warn(line.Problemf("this line admits nobody, because %v; set the password with mosquitto_passwd", err))
		case isRepeated && !hash.Equal(earlier): // either choice could admit a password that Mosquitto has refused
			ld.refuse(line.Problemf("the user %.100q has another hash in line %d; remove one of the two lines "+
				"(Mosquitto 2.0.11 uses the last)", name, firstLines[name]))
		case isRepeated:
			ld.warn(line.Problemf("this line has no effect, because an earlier one has the same user"))
		default:
			users[name] = hash
			firstLines[name] = number
		}
	}
	return users
}

// Claim is what a device has shown, apart from the password itself.
type Claim struct {
	User         string // "" for none
	HasPassword  bool
	Certificates []*x509.Certificate
}

// Identity is what the files make of a Claim.
type Identity struct {
	User string          // "" for an anonymous device
	Hash *passwords.Hash // nil if the login needs no password
}

// Identify checks all but the password, which the caller must verify against the Hash.
func (l *Listener) Identify(claim Claim) (who Identity, err error) {
	if l.trust != nil {
		if err := l.trust.verify(claim.Certificates); err != nil {
			return Identity{}, err
		}
	}
	who.User, who.Hash, err = l.findUser(claim)
	return who, err
}

// Verifies reports whether the user of an admitted device is more than its claim. A listener without passwords takes any name.
func (l *Listener) Verifies(who Identity) bool {
	return who.User != "" && (who.Hash != nil || l.takesUsersFromCertificates())
}

func (l *Listener) findUser(claim Claim) (user string, hash *passwords.Hash, err error) {
	stored, isListed := l.users[claim.User]
	switch {
	case l.takesUsersFromCertificates():
		user, err = l.userOf(claim.Certificates[0])
		return user, nil, err
	case isListed && claim.HasPassword:
		return claim.User, &stored, nil
	case isListed:
		return "", nil, errors.New("the device has sent no password")
	case l.knows(claim.User):
		return claim.User, nil, nil
	case l.users == nil:
		return "", nil, errors.New("the listener has neither a password_file nor `allow_anonymous true`")
	case claim.User == "":
		return "", nil, errors.New("the device has sent no user name, and allow_anonymous is false")
	}
	return "", nil, errors.New("the password file lacks the user")
}

func (l *Listener) takesUsersFromCertificates() bool {
	return l.TLS.RequiresCertificate && (l.TLS.IdentityIsUser || l.TLS.SubjectIsUser)
}

func (l *Listener) knows(user string) bool {
	switch _, isListed := l.users[user]; {
	case l.takesUsersFromCertificates():
		return user != ""
	case user == "" || l.users == nil:
		return l.AllowsAnonymous
	default:
		return isListed
	}
}

// Knows reports whether a user can log in at some listener.
func (r *Rules) Knows(user string) bool {
	return slices.ContainsFunc(r.Listeners, func(l *Listener) bool { return l.knows(user) })
}

// RemovedIn returns the users of the password files who cannot log in under the next rules.
func (r *Rules) RemovedIn(next *Rules) (users []string) {
	for _, l := range r.Listeners {
		for user := range l.users {
			if !next.Knows(user) {
				users = append(users, user)
			}
		}
	}
	return users
}
