package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	"holdfast/cli/internal/site"
	"holdfast/node/config"
)

func TestASecureSiteStartsWithoutAWarningAndReloadsItsUsers(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	_, checked := holdfast("check", "-c", s.config(1))
	aboutTheTemporaryStore := strings.Count(checked, "the system may erase this directory")
	if strings.Count(checked, "warning") != aboutTheTemporaryStore {
		t.Errorf("check warns:\n%s", checked)
	}
	s.start()
	equal(t, "the warnings of the first start", strings.Join(s.logged(), ""), "")

	before := string(sure(os.ReadFile(s.shared())))
	code, out := holdfast("user", "add", "--dir", s.dir, "sensor", "--publish", "orders.>")
	equal(t, "the exit code", code, 0)
	password := strings.TrimSpace(string(sure(os.ReadFile(filepath.Join(s.dir, site.ClientsDir, "sensor.password")))))
	equal(t, "the password is printed", strings.Contains(out, password), true)
	equal(t, "the password is in the shared file", strings.Contains(string(sure(os.ReadFile(s.shared()))), password), false)
	s.reload()
	s.connect("sensor").hadNoRefusal(t)

	expect(t, "user list --dir "+s.dir, 0, "admin", "publish orders.>")
	context := filepath.Join(s.dir, site.ClientsDir, "sensor.json")
	login := contentOf(context)
	expect(t, "user remove sensor --dir "+s.dir, 0, "removed user sensor", "holdfast deploy")
	equal(t, "the shared file after the removal", contentOf(s.shared()), before)
	equal(t, "the user's files", len(sure(filepath.Glob(filepath.Join(s.dir, site.ClientsDir, "sensor*")))), 0)
	writeFile(t, context, login) // the device still has it
	s.reload()
	_, err := s.dial("sensor")
	if !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("the login of a removed user: %v", err)
	}
	expect(t, "user remove sensor --dir "+s.dir, exitFailed, "holdfast user list")
	alone := writeFile(t, filepath.Join(t.TempDir(), "holdfast.toml"), "")
	expect(t, "user add last --admin -c "+alone, 0)
	expect(t, "user remove last -c "+alone, exitFailed, "lets everybody in")
}

func TestARefusedUserChangesNoFile(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	natsFile, appPassword := filepath.Join(s.dir, site.NATSFile), filepath.Join(s.dir, site.ClientsDir, "app.password")
	writeFile(t, natsFile, "system_account: SYS\naccounts { APP {jetstream: enabled, users: [{user: old, password: o}]}, SYS {} }\n")
	contents := func() string { return string(sure(os.ReadFile(s.shared()))) + string(sure(os.ReadFile(appPassword))) }
	before := contents()
	for arguments, reason := range map[string]string{
		"old":                     "has a user old too",
		"app":                     "site.toml:",
		"lost --account NONE":     "must be an account of nats.include",
		"curious --subscribe >":   "could receive the messages of any stream",
		"vague --consume ORDERS":  "consume",
		"keyed --nkey not-an-key": "nkey",
	} {
		code, out := holdfast(strings.Fields("user add --dir " + s.dir + " " + arguments)...)
		if code == 0 || !strings.Contains(out, reason) {
			t.Errorf("user add %s: exit code %d, want a refusal with %q:\n%s", arguments, code, reason, out)
		}
		equal(t, "the files after user add "+arguments, contents(), before)
	}
}

func TestUserTablesAreRefusedInOperatorMode(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	key := sure(nkeys.CreateOperator())
	operator := sure(jwt.NewOperatorClaims(sure(key.PublicKey())).Encode(key))
	writeFile(t, filepath.Join(s.dir, site.NATSFile), "operator: "+operator+"\nresolver: MEMORY\n")
	code, out := holdfast("check", "-c", s.config(1))
	if code == 0 || !strings.Contains(out, "[[user]] does not work in operator mode") || !strings.Contains(out, "site.toml:") {
		t.Errorf("check has exit code %d:\n%s", code, out)
	}
}

func TestCheckAndStatusWarnOfAnAddressThatTheCertificateLacks(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	s.append(filepath.Join(s.dir, site.NATSFile), "client_advertise: \"other.invalid:4222\"\n")
	const warning = "clients are given the address other.invalid"
	expect(t, "check -c "+s.config(1), 0, warning)
	s.start()
	expect(t, "status -c "+s.config(1), 0, warning)
}

func userTables(names ...string) (text string) {
	for _, name := range names {
		text += fmt.Sprintf("\n[[user]]\nname = %q\npublish = ['a']\npassword_hash = %q\n", name, sure(bcrypt.GenerateFromPassword([]byte(name), bcrypt.MinCost)))
	}
	return text
}

// siteWithUserFiles returns a site of two members that include users.toml, and writes the given files into it.
func siteWithUserFiles(t *testing.T, initFlags string, files map[string]string) *secureSite {
	s := &secureSite{t: t, dir: t.TempDir()}
	expect(t, "init n1=10.0.0.1 n2=10.0.0.2 "+cmp.Or(initFlags, "--open")+" --dir "+s.dir, 0)
	including := []string{s.config(1), s.config(2)}
	if files["users.toml"] != "" {
		including = []string{s.shared()}
	}
	for _, file := range including {
		if text := contentOf(file); strings.Contains(text, "\ninclude = [") {
			s.replace(file, "\ninclude = [", "\ninclude = ['users.toml', ")
		} else {
			writeFile(t, file, "include = ['users.toml']\n"+text)
		}
	}
	for name, text := range files {
		writeFile(t, filepath.Join(s.dir, name), text)
	}
	return s
}

// userAt returns a member's table of a user, or nil.
func (s *secureSite) userAt(member int, name string) *config.User {
	for _, u := range sure(config.Peek(s.config(member))).Users {
		if u.Name == name {
			return &u
		}
	}
	return nil
}

func TestUserCommandsCoverTheFilesOfEveryMember(t *testing.T) {
	t.Parallel()
	with, without := userTables("keeper", "sensor"), userTables("keeper")
	for name, c := range map[string]struct {
		initFlags string
		files     map[string]string
		listed    string
	}{
		"own files":                  {"--secure", map[string]string{"n1/users.toml": with, "n2/users.toml": with}, "publish a\n"},
		"an own file hides a shared": {"--secure", map[string]string{"users.toml": with, "n2/users.toml": with}, "publish a\n"},
		"only the shared file":       {"--secure", map[string]string{"users.toml": with, "n2/users.toml": without}, "publish a +n1\n"},
		"plain, only n1":             {"", map[string]string{"n1/users.toml": with, "n2/users.toml": without}, "publish a +n1\n"},
		"plain, only n2":             {"", map[string]string{"n1/users.toml": without, "n2/users.toml": with}, "publish a +n2\n"},
		"other rights": {"", map[string]string{"n1/users.toml": with, "n2/users.toml": strings.ReplaceAll(with, "['a']", "['b']")},
			"publish a +n1\n(?s:.*)sensor .*publish b +n2\n"},
	} {
		t.Run(name, func(t *testing.T) {
			s := siteWithUserFiles(t, c.initFlags, c.files)
			if _, out := holdfast("user", "list", "--dir", s.dir); !regexp.MustCompile("sensor .*" + c.listed).MatchString(out) {
				t.Errorf("the list lacks %q:\n%s", c.listed, out)
			}
			expect(t, "user password sensor --dir "+s.dir, 0)
			for member := 1; member <= 2; member++ {
				if u := s.userAt(member, "sensor"); u != nil && u.PasswordVersion != 2 {
					t.Errorf("n%d lacks the new password", member)
				}
			}
			expect(t, "user remove sensor --dir "+s.dir, 0)
			for member := 1; member <= 2; member++ {
				if s.userAt(member, "sensor") != nil || s.userAt(member, "keeper") == nil {
					t.Errorf("n%d still has sensor, or has lost keeper", member)
				}
			}
		})
	}
}

// An edit replaces a file, and so it parts the file from its hard links.
func TestAUserIsRemovedFromEachHardLink(t *testing.T) {
	t.Parallel()
	s := siteWithUserFiles(t, "", map[string]string{"n1/users.toml": userTables("keeper", "sensor")})
	if err := os.Link(filepath.Join(s.dir, "n1/users.toml"), filepath.Join(s.dir, "n2/users.toml")); err != nil {
		t.Fatal(err)
	}
	expect(t, "user remove sensor --dir "+s.dir, 0)
	equal(t, "a member has the user", s.userAt(1, "sensor") != nil || s.userAt(2, "sensor") != nil, false)
}

func TestAUserIsRemovedAtAllMembersOrAtNone(t *testing.T) {
	t.Parallel()
	users := userTables("keeper", "sensor")
	for reason, ofN2 := range map[string]string{
		"delete its keys by hand": "user = [{ name = 'sensor' }, { name = 'keeper' }]",
		"lets everybody in":       userTables("sensor"),
		"mistake":                 "mistake = 1\n" + users,
	} {
		s := siteWithUserFiles(t, "", map[string]string{"n1/users.toml": users, "n2/users.toml": ofN2})
		expect(t, "user remove sensor --dir "+s.dir, exitFailed, reason)
		equal(t, "the file of n1", contentOf(filepath.Join(s.dir, "n1/users.toml")), users)
		equal(t, "the file of n2", contentOf(filepath.Join(s.dir, "n2/users.toml")), ofN2)
	}
	s := siteWithUserFiles(t, "--secure", map[string]string{"users.toml": users, "n2/users.toml": users})
	if err := os.Remove(s.config(2)); err != nil {
		t.Fatal(err)
	}
	expect(t, "user remove sensor --dir "+s.dir, exitFailed, "holdfast prepare")
	expect(t, "user list --dir "+s.dir, 0, "sensor")
}
