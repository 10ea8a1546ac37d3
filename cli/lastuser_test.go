package cli

import (
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/internal/health"
	"holdfast/test/wait"
)

const (
	oneUser       = "authorization { user: a, password: b }\n"
	systemAccount = "accounts { SYS { users [{user: s, password: s}] } }\nsystem_account: SYS\n"
	everywhere    = "nats.listen = '0.0.0.0:0'\n" // the tests still dial loopback
	lastUserGone  = "n1: the last user is gone"
)

func (e *edited) restart() {
	e.node.Shutdown()
	e.start()
}

func (e *edited) admits(options ...nats.Option) bool {
	host, port, _ := net.SplitHostPort(fmt.Sprint(e.node.ClientAddr()))
	if net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	nc, err := nats.Connect(net.JoinHostPort(host, port), options...)
	if err == nil {
		nc.Close()
	}
	return err == nil
}

func (e *edited) awaitLockAlarm(wanted bool) {
	e.Helper()
	wait.Until(e.T, generous, fmt.Sprint("the alarm is ", wanted), func() bool {
		return wanted == slices.ContainsFunc(e.node.Status().Problems, func(p health.Problem) bool {
			return p.Kind == health.NoUsers && p.Severity == health.Alarm
		})
	})
}

func TestTheLastUserGoesOnlyWithConsent(t *testing.T) {
	t.Parallel()
	for name, files := range map[string]struct{ with, without string }{
		"no user is left":            {oneUser, ""},
		"the system account is left": {systemAccount + "authorization { users [{user: a, password: b}] }\n", systemAccount},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEdited(t)
			e.configure(everywhere)
			e.write("nats.conf", files.with)
			e.start()
			e.write("nats.conf", files.without)
			e.refuses(lastUserGone)
			equal(t, "a stranger after the refusal", e.admits(), false)

			e.node.Shutdown()
			expect(t, "check -c "+e.file, exitFailed, lastUserGone)
			e.start()
			equal(t, "a stranger after a start", e.admits(), false)
			e.awaitLockAlarm(true)
			e.refuses(lastUserGone)

			e.write("nats.conf", files.with)
			e.accepts()
			equal(t, "the user after its return", e.admits(nats.UserInfo("a", "b")), true)
			e.awaitLockAlarm(false)

			e.write("nats.conf", files.without)
			e.restart()
			equal(t, "a stranger after a second start", e.admits(), false)
			e.awaitLockAlarm(true)
			expect(t, "reload --allow-loss -c "+e.file, 0)
			equal(t, "a stranger after the consent", e.admits(), true)
			e.awaitLockAlarm(false)
			e.accepts()
			e.restart()
			equal(t, "a stranger after the consent and a start", e.admits(), true)
		})
	}
}

func TestASiteThatWasAlwaysOpenStaysOpen(t *testing.T) {
	t.Parallel()
	for _, include := range []string{"", systemAccount, "authorization { users [{user: a, password: b}] }\nno_auth_user: a\n"} {
		e := newEdited(t)
		e.configure(everywhere)
		e.write("nats.conf", include)
		e.start()
		e.accepts()
		e.write("nats.conf", "")
		e.restart()
		equal(t, "a stranger after "+include, e.admits(), true)
	}
}

func TestTheLastUserMayGoWhileAllPortsAreOnLoopback(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.start()
	e.write("nats.conf", oneUser)
	e.accepts()
	e.write("nats.conf", "")
	e.accepts()
	e.restart()
	equal(t, "a local client", e.admits(), true)
	for _, key := range []string{"nats.listen", "mqtt.listen", "http.listen"} {
		e.configure(key + " = '0.0.0.0:0'\n")
		e.refuses(lastUserGone)
	}
}

func TestAPortThatOnlyARestartClosesStillNeedsTheLastUser(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.configure(everywhere)
	e.write("nats.conf", oneUser)
	e.start()
	e.write("nats.conf", "")
	e.configure("")
	e.refuses(lastUserGone)
}

func TestASingleLoginReplacesAListOfUsersInAReload(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.write("nats.conf", "authorization { users [{user: old, password: p}] }")
	e.start()
	e.write("nats.conf", oneUser)
	e.accepts()
	equal(t, "the removed user", e.admits(nats.UserInfo("old", "p")), false)
	equal(t, "the new user", e.admits(nats.UserInfo("a", "b")), true)
}
