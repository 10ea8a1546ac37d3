package cli

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/usertext"
	"holdfast/node/config"
)

// maxPasswordBytes is the limit of bcrypt.
const maxPasswordBytes = 72

// knownHash matches the hashes of Mosquitto, htpasswd and crypt.
var knownHash = regexp.MustCompile(`^\$(1|2[abxy]|5|6|7|y|apr1|argon2[a-z]+)\$.{20}`)

// loginsOfNames returns logins without passwords.
func loginsOfNames(names []string) (logins []site.UserLogin, err error) {
	for i, name := range names {
		if err := config.CheckName(name); err != nil {
			return nil, usagef("user name %q: %v", name, err)
		}
		if slices.Contains(names[:i], name) {
			return nil, usagef("the user name %s is given twice; remove one", name)
		}
		logins = append(logins, site.UserLogin{User: config.User{Name: name}})
	}
	return logins, nil
}

// loginsOfLines reads lines NAME:PASSWORD. Like Mosquitto, it skips empty lines, comments, and the spaces around both parts.
func loginsOfLines(in io.Reader) (logins []site.UserLogin, err error) {
	content, err := io.ReadAll(usertext.NewReader(in))
	if err != nil {
		return nil, err
	}
	lineOf := map[string]int{} // by name
	for i, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(content)), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		login, err := loginOfLine(line)
		if earlier := lineOf[login.Name]; err == nil && earlier > 0 {
			err = fmt.Errorf("line %d has the user name %s too; remove one of them", earlier, login.Name)
		}
		if err != nil {
			return nil, fmt.Errorf("no user was added: line %d of the input: %w", i+1, err)
		}
		lineOf[login.Name], logins = i+1, append(logins, login)
	}
	if len(logins) == 0 {
		return nil, errors.New("no user was added: the input has no line NAME:PASSWORD")
	}
	return logins, nil
}

// loginOfLine quotes only a valid name in an error, because any other text may be a password.
func loginOfLine(line string) (login site.UserLogin, err error) {
	name, password, hasColon := strings.Cut(line, ":")
	login.Name, login.Password = strings.TrimSpace(name), strings.TrimSpace(password)
	switch nameErr := config.CheckName(login.Name); {
	case !hasColon:
		err = errors.New("it has no colon; write NAME:PASSWORD")
	case knownHash.MatchString(login.Password):
		err = errors.New("it has a hash, and --stdin needs plain passwords; to keep a password file of Mosquitto, " +
			"name it in a mosquitto.conf, and that file in mqtt.include, as docs/operate/mosquitto.md describes")
	case nameErr != nil:
		err = fmt.Errorf("its user name is invalid: %w; a password file of mqtt.include takes any name", nameErr)
	case login.Password == "":
		err = fmt.Errorf("user %s has no password; write it after the colon", login.Name)
	case len(login.Password) > maxPasswordBytes:
		err = fmt.Errorf("the password of user %s has more than %d bytes; a password file of mqtt.include takes longer ones", login.Name, maxPasswordBytes)
	}
	return login, err
}
