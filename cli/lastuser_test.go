package cli

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/internal/forecast"
	"holdfast/internal/health"
	"holdfast/node"
	"holdfast/node/config"
	"holdfast/node/status/monitorclient"
	"holdfast/protocol"
	"holdfast/test/servers"
	"holdfast/test/wait"
)

const (
	oneUser       = "authorization { user: a, password: b }\n"
	systemAccount = "accounts { SYS { users [{user: s, password: s}] } }\nsystem_account: SYS\n"
	everywhere    = "nats.listen = '0.0.0.0:0'\n" // the tests still dial loopback
	lastUserGone  = "n1: the last user is gone"

	// These ports have their own logins.
	webSocketLogin = "websocket { host: 127.0.0.1, port: -1, no_tls: true, authorization { username: w, password: w } }\n"
	mqttToken      = "mqtt { host: 127.0.0.1, port: -1, authorization { token: t } }\n"
	leafLogin      = "leafnodes { port: -1, authorization { user: l, password: l } }\n"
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
	const addUser, addSingleUser = "add a user and reload", "add `authorization { user: NAME, password: PASSWORD }`"
	for name, files := range map[string]struct{ with, without, remedy string }{
		"no user is left":            {oneUser, "", addUser},
		"the system account is left": {systemAccount + "authorization { users [{user: a, password: b}] }\n", systemAccount, addUser},
		"a WebSocket login is left":  {oneUser + webSocketLogin, webSocketLogin, addSingleUser},
		"an MQTT token is left":      {oneUser + mqttToken, mqttToken, addSingleUser},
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
			expect(t, "health -c "+e.file, exitFailed, "has locked some ports")
			isRemedied := func(p health.Problem) bool { return strings.Contains(p.Text, files.remedy) }
			equal(t, "the status names the remedy", slices.ContainsFunc(e.node.Status().Problems, isRemedied), true)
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

func TestAnImportFromMosquittoLeavesAnOpenSiteOpen(t *testing.T) {
	t.Parallel()
	for _, include := range []string{"", webSocketLogin, mqttToken, leafLogin} {
		e := newEdited(t)
		e.configure(everywhere)
		e.write("nats.conf", include)
		expect(t, "migrate -c "+e.file+" --from-mosquitto "+sampleDatabase, 0, "imported retained messages")
		e.start()
		equal(t, "a stranger after an import with "+include, e.admits(), true)
	}
}

func TestAnImportFromMosquittoAdmitsNoStranger(t *testing.T) {
	t.Parallel()
	for _, include := range []string{"", "max_connections: 100\n", systemAccount, oneUser, webSocketLogin} {
		e := newEdited(t)
		e.write("nats.conf", include)
		err := e.duringImport(func(monitor string) error {
			nc, err := nats.Connect(sure(monitorclient.FetchClientAddress(monitor)))
			if err == nil {
				nc.Close()
			}
			return err
		})
		if !errors.Is(err, nats.ErrAuthorization) {
			t.Errorf("with the file %q, a stranger gets the error %v", include, err)
		}
	}
}

func TestAnImportFromMosquittoOpensNoPortForDevices(t *testing.T) {
	t.Parallel()
	for _, block := range []string{"mqtt { listen: %q }\n", "websocket { listen: %q, no_tls: true }\n"} {
		e, address := newEdited(t), servers.Address(t)
		e.write("nats.conf", oneUser+fmt.Sprintf(block, address))
		err := e.duringImport(func(string) error {
			conn, err := net.Dial("tcp", address)
			if err == nil {
				conn.Close()
			}
			return err
		})
		if !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("with the block %q, a device gets the error %v", block, err)
		}
	}
}

// duringImport calls use while the node of an import from Mosquitto runs.
func (e *edited) duringImport(use func(monitor string) error) error {
	migration := mosquittoMigration{file: func() string { return e.file }}
	return migration.withClosedNode(e.Context(), io.Discard, sure(config.Load(e.file, config.Overrides{})), use)
}

func TestARestrictedGuestDoesNotMakeASiteOpen(t *testing.T) {
	t.Parallel()
	for _, include := range []string{
		"authorization { users [{user: a, password: b}, {user: guest, permissions: {publish: pub}}] }\nno_auth_user: guest\n",
		"accounts { A { jetstream: enabled, users [{user: a, password: b}] }, G { users [{user: guest}] } }\nno_auth_user: guest\n",
	} {
		e := newEdited(t)
		e.configure(everywhere)
		e.write("nats.conf", include)
		e.start()
		e.write("nats.conf", "")
		e.refuses(lastUserGone)
		e.restart()
		equal(t, "a stranger after "+include, e.admits(), false)
	}
}

const withMosquitto = everywhere + "mqtt.include = 'mosquitto.conf'\n"

// listenAsMosquitto writes one listener. In its settings, DIR stands for the directory of the files.
func (e *edited) listenAsMosquitto(settings string) {
	_, port, _ := net.SplitHostPort(servers.Address(e.T))
	e.write("passwords", "u:$6$c2FsdHNhbHRzYWx0$"+strings.Repeat("A", 86)+"==\n")
	e.write("acl", "topic public/#\n")
	e.write("mosquitto.conf", "listener "+port+" 127.0.0.1\n"+strings.ReplaceAll(settings, "DIR", e.path("")))
	e.configure(withMosquitto)
}

func TestTheUsersOfMosquittoGoOnlyWithConsent(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.listenAsMosquitto("password_file DIR/passwords\n")
	e.start()
	e.node.Shutdown()
	e.configure(everywhere + "mqtt.listen = '0.0.0.0:0'\n")
	expect(t, "check -c "+e.file, exitFailed, lastUserGone, "(MQTT)")
	e.start()
	equal(t, "a stranger", e.admits(), false)
	e.awaitLockAlarm(true)
}

func TestTheUsersOfMosquittoCloseNATSBesideAWebSocketLogin(t *testing.T) {
	t.Parallel()
	e, webSocket := newEdited(t), servers.Address(t)
	e.listenAsMosquitto("password_file DIR/passwords\n")
	e.write("nats.conf", fmt.Sprintf("websocket { listen: %q, no_tls: true, authorization { username: w, password: w } }\n", webSocket))
	e.start()
	equal(t, "a stranger after the start", e.admits(), false)
	e.accepts()
	equal(t, "a stranger after a reload", e.admits(), false)
	sure(nats.Connect("ws://"+webSocket, nats.UserInfo("w", "w"))).Close()
}

// admitsDevice reports whether an anonymous MQTT client gets in at a port.
func (e *edited) admitsDevice(port string) bool {
	conn := sure(net.DialTimeout("tcp", "127.0.0.1:"+port, generous))
	defer conn.Close()
	sure(conn.Write([]byte("\x10\x0d\x00\x04MQTT\x04\x02\x00\x00\x00\x01d")))
	connAck := make([]byte, 4)
	sure(io.ReadFull(conn, connAck))
	return connAck[3] == 0
}

func TestAListenerOfMosquittoLosesItsUsersOnlyWithConsent(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.listenAsMosquitto("")
	_, guarded, _ := net.SplitHostPort(servers.Address(t))
	_, public, _ := net.SplitHostPort(servers.Address(t))
	without := fmt.Sprintf("per_listener_settings true\nlistener %s\nallow_anonymous true\nlistener %s\n", public, guarded)
	with, gone := without+"password_file "+e.path("passwords")+"\n", "the users of mqtt.include are gone at port "+guarded
	without += "allow_anonymous true\n"
	e.configure("mqtt.include = 'mosquitto.conf'\nmqtt.open_nats = true\n")
	e.write("mosquitto.conf", with)
	e.start()
	e.write("mosquitto.conf", without)
	e.refuses(gone)
	e.node.Shutdown()
	expect(t, "check -c "+e.file, exitFailed, gone)
	e.start()
	e.restart()
	equal(t, "a stranger after two starts", e.admitsDevice(guarded), false)
	equal(t, "a stranger at the port that was always open", e.admitsDevice(public), true)
	e.awaitLockAlarm(true)
	e.write("mosquitto.conf", with)
	e.accepts()
	e.awaitLockAlarm(false)

	e.write("mosquitto.conf", without)
	e.restart()
	expect(t, "reload --allow-loss -c "+e.file, 0)
	equal(t, "a stranger after the consent", e.admitsDevice(guarded), true)
	e.awaitLockAlarm(false)
	e.restart()
	equal(t, "a stranger after the consent and a start", e.admitsDevice(guarded), true)
}

func TestTheStoreAndTheRecordEachRememberTheUsers(t *testing.T) {
	t.Parallel()
	for _, losesRecord := range []bool{false, true} {
		e := newEdited(t)
		e.configure(everywhere)
		e.write("nats.conf", oneUser)
		e.start()
		e.node.Shutdown()
		cfg := sure(config.Load(e.file, config.Overrides{}))
		lost := filepath.Join(cfg.Store, "logins")
		if losesRecord {
			lost = cfg.RecordFile()
		}
		if err := os.Remove(lost); err != nil {
			t.Fatal(err)
		}
		e.write("nats.conf", "")
		expect(t, "check -c "+e.file, exitFailed, lastUserGone)
		e.start()
		equal(t, "a stranger without "+lost, e.admits(), false)
	}
}

func TestOpenNATSIsConsent(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.listenAsMosquitto("password_file DIR/passwords\n")
	e.start()
	e.configure(withMosquitto + "mqtt.open_nats = true\n")
	e.restart()
	equal(t, "a stranger with open_nats", e.admits(), true)
	e.accepts()
	e.configure(everywhere)
	e.restart()
	equal(t, "a stranger without Mosquitto's files", e.admits(), true)
}

func TestAnonymousListenersOfMosquittoAreNoUsers(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"", "acl_file DIR/acl\n", "password_file DIR/passwords\n"} {
		e := newEdited(t)
		e.listenAsMosquitto("allow_anonymous true\n" + settings)
		e.start()
		e.configure(everywhere)
		e.restart()
		equal(t, "a stranger after "+settings, e.admits(), true)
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

func TestAnUpgradeOpensNoPortWithoutConsent(t *testing.T) {
	t.Parallel()
	const runs = `"usage": {}, "problems": `
	for _, c := range []struct {
		status, keys, include string
		opens                 bool
	}{
		{status: runs + `[]`, keys: everywhere, opens: true},
		{status: runs + `[{"kind": "open_port", "text": "passwords and messages cross the network unencrypted"}]`, keys: everywhere, opens: true},
		{status: runs + `[{"kind": "open_port", "text": "anybody can connect without authentication"}]`, keys: everywhere},
		{status: runs + `[]`, keys: everywhere, include: oneUser},
		{status: runs + `[]`},
		{status: `"problems": []`, keys: everywhere},
	} {
		previous := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"max_level": %d, %s}`, protocol.MaxLevel-1, c.status)
		}))
		t.Cleanup(previous.Close)
		e := newEdited(t)
		e.configure(c.keys)
		e.write("nats.conf", c.include)
		harms := node.UpgradeHarms(previous.Listener.Addr().String(), sure(config.Load(e.file, config.Overrides{})))
		equal(t, fmt.Sprintf("the refusal of %+v", c), slices.ContainsFunc(harms, forecast.Harm.NeedsConsent), c.opens)
	}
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
