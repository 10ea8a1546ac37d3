package site

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"holdfast/internal/host/sitepath"
	"holdfast/mesh/transport"
	"holdfast/node/config"
)

// Create writes a new site with the given cluster secret into dir, and checks the configuration of each member. It
// overwrites nothing. After an error it removes all that it has written.
func Create(dir string, l *Layout, secret []byte, now time.Time) (err error) {
	s := &Site{Dir: dir, Cluster: l.Cluster}
	names := []string{HistoryFile} // with it, the new site would pass for the one that was deployed
	for _, m := range l.Members {
		names = append(names, m.Name)
	}
	if l.Secure {
		names = append(names, SharedFile, NATSFile, SecretFile, AuthorityFile, AuthorityDir, ClientsDir)
		names = slices.AppendSeq(names, maps.Keys(l.storage.files))
	} else if l.HasIdentity() {
		names = append(names, AuthorityDir)
	}
	if l.hub != nil {
		names = append(names, HubFile)
	}
	for _, name := range names {
		if sitepath.Exists(s.path(name)) {
			return fmt.Errorf("%s exists already, and nothing was written; name another directory with --dir", s.path(name))
		}
	}
	defer func() {
		for i := 0; err != nil && i < len(names); i++ {
			err = errors.Join(err, os.RemoveAll(s.path(names[i])))
		}
	}()
	if l.Secure {
		err = s.writeSecure(l, secret, now)
	} else {
		err = s.writePlain(l, secret)
	}
	if err == nil && l.HasIdentity() {
		err = file{path: s.path(IdentityFile), content: l.storage.identity, mode: private}.write()
	}
	for i := 0; err == nil && i < len(l.Members); i++ {
		_, err = config.Load(s.path(l.Members[i].Name, ConfigFile), config.Overrides{})
	}
	if _, invalid := errors.AsType[config.Errors](err); invalid {
		return fmt.Errorf("these members give an invalid configuration, and nothing was written:\n%w", err)
	}
	if err != nil {
		return err
	}
	return Ignore(dir, l.SecretFile, l.invitationFile, l.storage.Bucket.KeysFile)
}

func (s *Site) writePlain(l *Layout, secret []byte) error {
	var files []file
	for _, m := range l.Members {
		files = append(files,
			file{path: s.path(m.Name, SecretFile), content: secret, mode: private},
			file{path: s.path(m.Name, NATSFile), content: []byte(plainNATS), mode: private},
			file{path: s.path(m.Name, ConfigFile), content: l.plainConfiguration(m), mode: public})
		files = append(files, l.storage.filesIn(s.path(m.Name))...)
	}
	return writeAll(files)
}

func (s *Site) writeSecure(l *Layout, secret []byte, now time.Time) error {
	for _, dir := range []string{s.Dir, s.path(AuthorityDir), s.path(ClientsDir)} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	files, err := s.newAuthority(now, l.Keys)
	if err != nil {
		return err
	}
	shared := l.sharedConfiguration()
	users := firstUsers()
	for i := range users {
		u := &users[i]
		u.password, err = randomPassword(&u.PasswordHash)
		if err != nil {
			return err
		}
		shared += "\n" + u.comment + "\n[[user]]\n" + tableOf(u.User)
	}
	if l.hub != nil {
		files = append(files, file{path: s.path(HubFile), content: l.invitation, mode: private})
	}
	files = append(files,
		file{path: s.path(SharedFile), content: []byte(shared + l.mirrorTables() + l.streams()), mode: private},
		file{path: s.path(NATSFile), content: []byte(secureNATS), mode: private},
		file{path: s.path(SecretFile), content: secret, mode: private})
	files = append(files, l.storage.filesIn(s.Dir)...)
	for _, m := range l.Members {
		own := append(secureConfiguration(m, transport.Loopback(m.Mesh())), l.ownArchive(m)...)
		own = append(own, l.ownMQTT(m)...)
		files = append(files, file{path: s.path(m.Name, ConfigFile), content: own, mode: public})
	}
	if err := writeAll(files); err != nil {
		return err
	}
	return complete(s.Dir, users, now)
}

// complete adds the certificates and the clients' files to a new site.
func complete(dir string, users []firstUser, now time.Time) error {
	s, err := Open(dir)
	if err != nil {
		return err
	}
	steps, err := s.Plan(now)
	if err != nil {
		return err
	}
	for _, u := range users {
		files, err := s.clientFiles(&u.User, u.password)
		if err != nil {
			return err
		}
		steps = append(steps, Step{Text: "write the files of user " + u.Name, files: files})
	}
	return Perform(steps)
}
