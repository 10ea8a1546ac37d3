package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"holdfast/cli/internal/site"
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
