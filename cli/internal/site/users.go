package site

import (
	"crypto/rand"
	"errors"
	"os"
	"strings"

	"golang.org/x/crypto/bcrypt"

	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/usertext"
	"holdfast/node/config"
)

// randomPassword returns a new password, and stores its hash.
func randomPassword(hash *string) (password string, err error) {
	password = rand.Text()
	*hash, err = hashOf(password)
	return password, err
}

// hashOf is for a password with 128 random bits, so no cost of the hash makes it safer. The lowest cost keeps a small
// machine responsive when all clients log in at once, as they do after a failover and in a reload.
func hashOf(password string) (string, error) {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	return string(hash), err
}

// UserLogin is a user with its plain password.
type UserLogin struct {
	config.User
	Password string // "" with an nkey
	// IsDevice is set for a user of MQTT, which needs no context for the nats command.
	IsDevice bool
}

// HashPassword sets the user's hash. It first makes a random password if there is neither one nor an nkey.
func (l *UserLogin) HashPassword() (err error) {
	switch {
	case l.NKey != "":
	case l.Password == "":
		l.Password, err = randomPassword(&l.PasswordHash)
	default: // a person may have chosen it, so each guess must be expensive
		var hash []byte
		hash, err = bcrypt.GenerateFromPassword([]byte(l.Password), bcrypt.DefaultCost)
		l.PasswordHash = string(hash)
	}
	return err
}

// AddUsers appends the tables of users to configuration files, and then calls accept, which may refuse the result.
// After any error the files are as before.
func AddUsers(logins []UserLogin, files []string, accept func() error) error {
	var tables strings.Builder
	for i := range logins {
		tables.WriteString("\n[[user]]\n" + tableOf(logins[i].User))
	}
	return appendAll(files, tables.String(), accept)
}

// appendAll appends a text to files, and then calls accept. After any error the files have the same text as before.
// It appends in place, so a file keeps its comments, its owner and the links to it.
func appendAll(files []string, text string, accept func() error) (err error) {
	sizes := map[string]int64{}
	for i := 0; err == nil && i < len(files); i++ {
		err = appendText(files[i], text, sizes)
	}
	if err == nil {
		err = accept()
	}
	if err == nil {
		return nil
	}
	for path, size := range sizes {
		err = errors.Join(err, os.Truncate(path, size))
	}
	return err
}

// appendText notes the size that the file had before.
func appendText(path, text string, sizes map[string]int64) error {
	if err := convertToUTF8(path); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	sizes[path] = info.Size()
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync())
}

// convertToUTF8 prepares a file for an edit in place, which would otherwise mix two encodings.
func convertToUTF8(path string) error {
	content, err := os.ReadFile(path)
	text := usertext.Decode(content)
	if err != nil || text == string(content) {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0) // it is truncated last, so that a full disk does not leave it empty
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.WriteString(text); err != nil {
		return err
	}
	return errors.Join(f.Truncate(int64(len(text))), f.Sync())
}

// UserFiles returns the files to which a new user or site belongs.
func (s *Site) UserFiles() (files []string) {
	if s.Secure {
		return []string{s.path(SharedFile)}
	}
	for _, m := range s.Members {
		files = append(files, m.ConfigFile())
	}
	return files
}

// SaveClient writes the password and the context of a user, if the site has a directory for them. It keeps the old files of a user with two passwords.
func (s *Site) SaveClient(l *UserLogin) error {
	if !s.Secure || !sitepath.Exists(s.path(ClientsDir)) || l.Password == "" {
		return nil
	}
	var files []file
	var err error
	if l.IsDevice && !sitepath.Exists(s.ContextFile(l.Name)) {
		files = []file{s.passwordFile(l.Name, l.Password)}
	} else if files, err = s.clientFiles(&l.User, l.Password); err != nil {
		return err
	}
	var previous []file
	if l.PreviousPasswordHash != "" {
		previous, err = s.previousFiles(l.Name)
	}
	if err != nil {
		return err
	}
	return writeAll(append(previous, files...))
}

// SaveNewClients is SaveClient for new users. After an error, none of them has files.
func (s *Site) SaveNewClients(logins []UserLogin) error {
	for i := range logins {
		err := s.SaveClient(&logins[i])
		if err == nil {
			continue
		}
		for _, saved := range logins[:i+1] {
			_ = s.RemoveClient(saved.Name) // the first error has the cause
		}
		return err
	}
	return nil
}
