package site

import (
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/BurntSushi/toml"
	"golang.org/x/crypto/bcrypt"

	"holdfast/node/config"
)

// newPassword gives the user the hash of a new password, and returns the password.
//
// The password has 128 random bits, so no cost of the hash makes it safer. The lowest cost keeps a small machine
// responsive when all clients log in at once, as they do after a failover and in a reload.
func newPassword(u *config.User) (string, error) {
	password := rand.Text()
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	u.PasswordHash = string(hash)
	return password, err
}

// userTable returns the [[user]] table of a user, without the keys that are not set.
func userTable(u *config.User) (string, error) {
	text, err := toml.Marshal(u)
	if err != nil {
		return "", fmt.Errorf("user %q: %w", u.Name, err)
	}
	table := "[[user]]\n"
	for line := range strings.Lines(string(text)) {
		switch _, value, _ := strings.Cut(strings.TrimSpace(line), " = "); value {
		case `""`, "false", "[]":
		default:
			table += line
		}
	}
	return table, nil
}
