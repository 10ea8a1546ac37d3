package site

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"holdfast/internal/host/atomicfile"
	"holdfast/internal/host/usertext"
	"holdfast/node/config"
)

// UserTable is the [[user]] table of one user, in each configuration that has it.
type UserTable struct {
	config.User
	// Files have the user's password_hash. A file that several configurations include stands once.
	Files []string
}

// FindUser finds a user with a password in configurations, or in the files that they include. All that have the user must agree
// on its passwords.
func FindUser(name string, configs []string) (*UserTable, error) {
	var table *UserTable
	for _, path := range configs {
		cfg, err := config.Peek(path)
		if err != nil {
			return nil, err
		}
		at := slices.IndexFunc(cfg.Users, func(u config.User) bool { return u.Name == name })
		if at < 0 {
			continue
		}
		u := cfg.Users[at]
		if u.PasswordHash == "" {
			return nil, fmt.Errorf("user %s has no password; to change an nkey, edit its table", name)
		}
		if table == nil {
			table = &UserTable{User: u}
		}
		if u.PasswordHash != table.PasswordHash || u.PreviousPasswordHash != table.PreviousPasswordHash || u.PasswordVersion != table.PasswordVersion {
			return nil, fmt.Errorf("%s and %s give user %s different passwords; make the tables the same", table.Files[0], path, name)
		}
		file, err := fileWithHash(&u, cfg.Files())
		if err != nil {
			return nil, err
		}
		table.Files = append(table.Files, file)
	}
	if table == nil {
		return nil, fmt.Errorf("there is no [[user]] named %s in %s; `holdfast user add` adds one", name, strings.Join(configs, ", "))
	}
	var err error
	table.Files, err = distinctFiles(table.Files)
	return table, err
}

// distinctFiles keeps the first path to each file. Hard links count as different files, because an edit replaces only one of them.
func distinctFiles(paths []string) (files []string, err error) {
	listed := map[string]bool{}
	for _, path := range paths {
		target, err := filepath.Abs(path)
		if err == nil {
			target, err = filepath.EvalSymlinks(target)
		}
		if err != nil {
			return nil, err
		}
		if !listed[target] {
			files = append(files, path)
		}
		listed[target] = true
	}
	return files, nil
}

func fileWithHash(u *config.User, files []string) (found string, err error) {
	count := 0
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil {
			return "", err
		}
		if matches := passwordKeys(u).FindAllString(usertext.Decode(text), -1); len(matches) > 0 {
			found, count = path, count+len(matches)
		}
	}
	if count != 1 {
		return "", fmt.Errorf("the password_hash of user %s stands %d times in %s, and must stand once; "+
			"remove its copies, or change the keys by hand as config.example.toml describes", u.Name, count, strings.Join(files, ", "))
	}
	return found, nil
}

// The patterns match a key in a table with one key a line, and also in an inline table.
const keySeparator = `(?:\s*,)?\s*`

func hashKey(key, hash string) string {
	return `\b` + key + `\s*=\s*["']` + regexp.QuoteMeta(hash) + `["']`
}

// passwordKeys matches password_hash and the version that follows it. The first group is the start of a line, if the
// key stands there.
func passwordKeys(u *config.User) *regexp.Regexp {
	return regexp.MustCompile(`(\r?\n[ \t]*)?` + hashKey("password_hash", u.PasswordHash) + `(?:` + keySeparator + `password_version\s*=\s*\d+)?`)
}

// BeginPasswordChange gives the user a new password beside the present one, and then calls accept, which may refuse
// the result. After any error the files are as before.
func (t *UserTable) BeginPasswordChange(accept func(password string) error) error {
	if t.PreviousPasswordHash != "" {
		return fmt.Errorf("user %s has two passwords already; end the older one first with `holdfast user password %[1]s --finish`", t.Name)
	}
	keys := passwordKeys(&t.User)
	t.PreviousPasswordHash, t.PasswordVersion = t.PasswordHash, max(t.PasswordVersion, 1)+1
	password, err := randomPassword(&t.PasswordHash)
	if err != nil {
		return err
	}
	edit := func(text string) string {
		match := keys.FindStringSubmatch(text)
		if match == nil {
			return text
		}
		separator := match[1]
		if separator == "" {
			separator = ", "
		}
		return strings.Replace(text, match[0], fmt.Sprintf("%spassword_hash = %q%spassword_version = %d%[3]sprevious_password_hash = %[5]q",
			match[1], t.PasswordHash, separator, t.PasswordVersion, t.PreviousPasswordHash), 1)
	}
	return editAll(t.Files, edit, func() error { return accept(password) })
}

// FinishPasswordChange removes the previous password. It calls accept like BeginPasswordChange.
func (t *UserTable) FinishPasswordChange(accept func() error) error {
	if t.PreviousPasswordHash == "" {
		return fmt.Errorf("user %s has only one password; `holdfast user password %[1]s` adds a new one", t.Name)
	}
	key := regexp.MustCompile(keySeparator + hashKey("previous_password_hash", t.PreviousPasswordHash))
	t.PreviousPasswordHash = ""
	return editAll(t.Files, func(text string) string { return key.ReplaceAllString(text, "") }, accept)
}

// editAll changes the text of files, saves it as UTF-8, and then calls accept. After any error the files are as before.
func editAll(files []string, edit func(string) string, accept func() error) (err error) {
	before := map[string]string{}
	defer func() {
		if err == nil {
			return
		}
		for path, text := range before {
			err = errors.Join(err, atomicfile.Replace(path, []byte(text)))
		}
	}()
	for _, path := range files {
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		text := usertext.Decode(content)
		edited := edit(text)
		if edited == text {
			return fmt.Errorf("cannot find the user's keys in %s; change them by hand as config.example.toml describes", path)
		}
		if err := atomicfile.Replace(path, []byte(edited)); err != nil {
			return err
		}
		before[path] = string(content)
	}
	return accept()
}
