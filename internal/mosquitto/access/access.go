// Package access decides who gets in at the listeners of a mosquitto.conf, and who may use which topic. It reads the files
// that package conf has located: passwords, ACLs, certificates and revocations.
//
// [Rules] never change, so any goroutine may use them. A reload makes new ones.
package access

import (
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"holdfast/internal/host/shell"
	"holdfast/internal/host/usertext"
	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/passwords"
)

// Rules are a configuration with the content of its files.
type Rules struct {
	Listeners []*Listener
	Limits    conf.Limits
	// Warnings are about lines that admit nobody, or that put messages or logins at risk.
	Warnings []conf.Problem
	// MissingRoots are the warnings about a cafile or capath without a root.
	MissingRoots []conf.Problem
	// Differences are the other settings under which a device can notice that this is not Mosquitto.
	Differences []conf.Problem
	// Digest covers the passwords, the ACLs, and whom each listener admits without a password.
	Digest string
	// Shared has the other settings in which the members of a cluster must agree, by a name for the operator. None is secret.
	Shared map[string]string
}

// Options are the node's own settings for the files.
type Options struct {
	// StrictPatterns lets no pattern grant a topic through a name with a slash.
	StrictPatterns bool
	// IsReserved reports whether no device can reach a NATS pattern. It may be nil.
	IsReserved func(pattern string) bool
}

// Listener has the rules of one port.
type Listener struct {
	conf.Listener
	TLSConfig *tls.Config // nil without TLS

	users map[string]passwords.Hash // nil without a password file
	acl   *acl                      // nil without an ACL file
	trust *trust                    // nil unless it asks for certificates
}

// loader reads each file of passwords or rights once, however many listeners share it.
type loader struct {
	options  Options
	rules    Rules
	problems []conf.Problem
	users    map[string]map[string]passwords.Hash
	acls     map[string]*acl
	sums     map[string][sha256.Size]byte // of each file that it has read
}

// Load returns either Rules or problems.
func Load(c *conf.Config, options Options) (*Rules, []conf.Problem) {
	ld := &loader{options: options, users: map[string]map[string]passwords.Hash{}, acls: map[string]*acl{}}
	ld.rules = Rules{Limits: c.Limits, Warnings: slices.Clone(c.Warnings), Differences: slices.Clone(c.Differences)}
	ld.sums = map[string][sha256.Size]byte{}
	for _, written := range c.Listeners {
		l := &Listener{Listener: written}
		l.users = loadOnce(ld, ld.users, written.PasswordFile, ld.parsePasswords)
		l.acl = loadOnce(ld, ld.acls, written.ACLFile, ld.parseACL)
		if written.TLS.Certificate.IsSet() {
			ld.loadTLS(l)
		}
		if l.users == nil && !l.AllowsAnonymous && !l.takesUsersFromCertificates() {
			ld.warn(l.Start.Problemf("nobody can log in at port %d; add password_file, or `allow_anonymous true`", l.Port))
		}
		ld.rules.Listeners = append(ld.rules.Listeners, l)
	}
	if len(ld.problems) > 0 {
		return nil, ld.problems
	}
	ld.describe(c)
	return &ld.rules, nil
}

// LoadACLs is Load without passwords and certificates. Its result is only for [Rules.HidesRetained].
func LoadACLs(c *conf.Config) (*Rules, []conf.Problem) {
	var bare conf.Config
	for _, l := range c.Listeners {
		bare.Listeners = append(bare.Listeners, conf.Listener{Socket: l.Socket, Security: conf.Security{ACLFile: l.ACLFile}})
	}
	return Load(&bare, Options{})
}

func loadOnce[T any](ld *loader, loaded map[string]T, line conf.Line, parse func(file string, content []byte) T) (parsed T) {
	if !line.IsSet() {
		return parsed
	}
	file := line.Paths[0]
	if _, isLoaded := loaded[file]; !isLoaded {
		content := ld.read(line)
		ld.rules.Warnings = append(ld.rules.Warnings, conf.LineEndWarnings(file, content)...)
		loaded[file] = parse(file, content)
	}
	return loaded[file]
}

// maxProblems bounds the report about a file of the wrong kind.
const maxProblems = 20

func withProblem(list []conf.Problem, p conf.Problem) []conf.Problem {
	if len(list) >= maxProblems || slices.Contains(list, p) {
		return list
	}
	return append(list, p)
}

func (ld *loader) refuse(p conf.Problem) { ld.problems = withProblem(ld.problems, p) }
func (ld *loader) warn(p conf.Problem)   { ld.rules.Warnings = withProblem(ld.rules.Warnings, p) }
func (ld *loader) differ(p conf.Problem) { ld.rules.Differences = withProblem(ld.rules.Differences, p) }

// read joins the files of a line. It returns nil after an error.
func (ld *loader) read(line conf.Line) (all []byte) {
	for _, path := range line.Paths {
		content, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrPermission) {
			err = fmt.Errorf("%w; %s", err, conf.SharingRemedy(shell.Path(path)))
		}
		if err != nil {
			ld.refuse(line.Problemf("%s: %v", line.Key, err))
			return nil
		}
		ld.sums[path] = sha256.Sum256(content)
		all = append(append(all, usertext.Decode(content)...), '\n')
	}
	return all
}

// At returns the listener of a socket, or nil.
func (r *Rules) At(socket conf.Socket) *Listener {
	for _, l := range r.Listeners {
		if l.Socket == socket {
			return l
		}
	}
	return nil
}
