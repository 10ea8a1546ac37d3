package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"holdfast/cli/internal/site"
	"holdfast/node/config"
)

// addUsers runs user add in the site's directory.
func (s *secureSite) addUsers(input string, args ...string) (int, string) {
	var out strings.Builder
	root := newRoot("1.2.3")
	root.SetIn(strings.NewReader(input))
	root.SetOut(&out)
	root.SetErr(&out)
	code := execute(root, append([]string{"user", "add", "--dir", s.dir}, args...))
	return code, out.String()
}

func (s *secureSite) clientFiles(pattern string) (names string) {
	for _, path := range sure(filepath.Glob(filepath.Join(s.dir, site.ClientsDir, pattern))) {
		names += filepath.Base(path) + " "
	}
	return names
}

func TestEachOfManyUsersGetsItsOwnPasswordAndRights(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	var names []string
	for i := range 30 {
		names = append(names, fmt.Sprint("f", i))
	}
	code, out := s.addUsers("", append(names, "--publish-topics", "r/%u/#, status/%u", "--subscribe", " c.%u")...)
	equal(t, "the exit code", code, 0)
	for _, text := range []string{"hashed 25 of 30 passwords", "added 30 users", "_REPLY.NAME", "clients/NAME.json"} {
		equal(t, text+" in "+out, strings.Contains(out, text), true)
	}
	for _, name := range names {
		u := sure(site.FindUser(name, []string{s.config(1)}))
		equal(t, "the rights", fmt.Sprint(u.Publish, u.Subscribe), strings.ReplaceAll("[r.N.> r.N status.N] [c.N]", "N", name))
		password := contentOf(filepath.Join(s.dir, site.ClientsDir, name+".password"))
		equal(t, "the password is printed", strings.Contains(out, "\n"+name+":"+password), true)
		equal(t, "its hash", bcrypt.CompareHashAndPassword([]byte(u.PasswordHash), []byte(strings.TrimSpace(password))), nil)
	}
}

func TestUsersKeepThePasswordsOfAListHoweverItWasSaved(t *testing.T) {
	t.Parallel()
	const list = "# shop 7\r\n a : x \r\n\r\nb:p:w #1"
	var utf16 strings.Builder
	for _, c := range []byte(list) {
		utf16.Write([]byte{c, 0})
	}
	for _, input := range []string{"\ufeff" + list, "\xff\xfe" + utf16.String()} {
		s := newSecureSite(t, 1)
		code, out := s.addUsers(input, "--stdin", "--publish-topics", "r/%u")
		if code != 0 || strings.Contains(out, "p:w") {
			t.Fatalf("exit code %d:\n%s", code, out)
		}
		for name, password := range map[string]string{"a": "x", "b": "p:w #1"} {
			hash := []byte(sure(site.FindUser(name, []string{s.config(1)})).PasswordHash)
			equal(t, "the hash of "+name, bcrypt.CompareHashAndPassword(hash, []byte(password)), nil)
			equal(t, "its cost", sure(bcrypt.Cost(hash)), bcrypt.DefaultCost)
		}
	}
}

func TestOneBadUserKeepsAllOthersOut(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	writeFile(t, filepath.Join(s.dir, site.NATSFile), "system_account: SYS\naccounts { APP {jetstream: enabled, users: [{user: old, password: o}]}, SYS {} }\n")
	equal(t, "an obstacle", os.MkdirAll(filepath.Join(s.dir, site.ClientsDir, "blocked.password", "x"), 0o700), nil)
	before := contentOf(s.shared()) + s.clientFiles("*")
	const good = "good:hush\n"
	for _, c := range []struct{ input, args, reason string }{
		{good + "b:$7$101$hushhushhushhush$hushhushhush==", "--stdin", "mqtt.include"},
		{good + "b:" + string(sure(bcrypt.GenerateFromPassword(nil, bcrypt.MinCost))), "--stdin", "line 2 of the input: it has a hash"},
		{good + "\nhush", "--stdin", "line 3 of the input: it has no colon"},
		{good + "hush hush:x", "--stdin", "its user name is invalid"},
		{good + "b: ", "--stdin", "user b has no password"},
		{good + "b:" + strings.Repeat("hush", 19), "--stdin", "more than 72 bytes"},
		{good + good, "--stdin", "line 1 has the user name good too"},
		{"\n", "--stdin", "no line NAME:PASSWORD"},
		{good, "--stdin b", "give either"},
		{"", "--admin", "give either"},
		{"", "good b --nkey U", "exactly one name"},
		{"", "good good", "given twice"},
		{"", "good app", "app is already used"},
		{"", "good old", "has a user old too"},
		{"", "good blocked", "blocked.password"},
		{"", "good --publish-topics sensors.>", `write "sensors/#"`},
		{"", "good --subscribe-topics sensors/*", `write "sensors/+"`},
		{"", "good --publish-topics r/%c", "client ID"},
	} {
		code, out := s.addUsers(c.input, strings.Fields(c.args)...)
		if code == 0 || !strings.Contains(out, c.reason) || strings.Contains(out, "hush") {
			t.Errorf("%+v: exit code %d:\n%s", c, code, out)
		}
		equal(t, "the files after "+c.args, contentOf(s.shared())+s.clientFiles("*"), before)
	}
}

func TestAUserWithOnlyTopicsNeverGetsAContextOrAnInbox(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	for _, line := range []string{"add device --publish-topics a/#", "password device", "password device --finish"} {
		code, out := holdfast(strings.Fields("user " + line + " --dir " + s.dir)...)
		if code != 0 || strings.Contains(out, "inbox") || strings.Contains(out, "context") || s.clientFiles("device*.json") != "" {
			t.Errorf("user %s has exit code %d, and leaves %s:\n%s", line, code, s.clientFiles("device*"), out)
		}
	}
	equal(t, "the files", s.clientFiles("device*"), "device.password ")
	cfg := sure(config.Peek(s.config(1)))
	password := strings.TrimSpace(contentOf(filepath.Join(s.dir, site.ClientsDir, "device.password")))
	equal(t, "the new password", bcrypt.CompareHashAndPassword([]byte(cfg.Users[len(cfg.Users)-1].PasswordHash), []byte(password)), nil)

	expect(t, "user add both --publish-topics a/# --publish b --dir "+s.dir, 0, "inbox prefix", "both.json")
	expect(t, "user password both --dir "+s.dir, 0, "inbox prefix", "both.json")
}

func TestAPasswordThatCannotBePrintedIsNotSet(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	full := sure(os.OpenFile("/dev/full", os.O_WRONLY, 0))
	defer full.Close()
	state := func() string {
		return contentOf(filepath.Join(s.dir, site.SharedFile)) + s.clientFiles("*") + contentOf(filepath.Join(s.dir, site.ClientsDir, "app.password"))
	}
	before := state()
	for _, command := range []string{"add a", "add a b", "password app"} {
		var errOut strings.Builder
		root := newRoot("1.2.3")
		root.SetOut(full)
		root.SetErr(&errOut)
		code := execute(root, append(strings.Fields("user "+command), "--dir", s.dir))
		if code != exitFailed || !strings.Contains(errOut.String(), "no space left") || state() != before {
			t.Errorf("%s: exit code %d, files unchanged: %v, output: %s", command, code, state() == before, &errOut)
		}
	}
}
