package differential

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/testcert"
	"holdfast/test/tier"
)

// A reload of the NATS server disturbs its clients. These tests check that only the operator causes one.

// retain connects an MQTT 3.1.1 client, and stores so many retained messages.
func (e *estate) retain(address, user, password string, count int) {
	e.t.Helper()
	c := mqttclient.Connect(e.t, address, mqttclient.Options{ID: fmt.Sprint("sensor", count), User: user, Password: password})
	for i := range count {
		c.Retains(fmt.Sprint("doors/", count, "/", i), "open")
	}
}

// bearer returns a user's JWT that needs no signature of a nonce.
func (a *issuedAccount) bearer() string {
	_, public := a.issuer.newKey(nkeys.CreateUser)
	claims := jwt.NewUserClaims(public)
	claims.BearerToken = true
	token, err := claims.Encode(a.key)
	a.issuer.must(err)
	return token
}

// pushNewAccount pushes an account with JetStream to a single node, and waits until it is served.
func (e *estate) pushNewAccount(o *issuer) {
	e.t.Helper()
	account := o.jetStreamAccount("NEW")
	account.push(e.connect(0, o.system.login()), 1)
	client := e.connect(0, account.login())
	e.await("the new account is served", func() error { return client.create("S", 1) })
}

// loadedAt returns when the server of a system user has last loaded its configuration.
func (e *estate) loadedAt(sys *guest) time.Time {
	e.t.Helper()
	m, err := sys.Request("$SYS.REQ.SERVER."+sys.ConnectedServerId()+".VARZ", nil, servers.Timeout)
	e.must(err)
	var response server.ServerAPIVarzResponse
	e.must(json.Unmarshal(m.Data, &response))
	return response.Data.ConfigLoadTime
}

func TestAPushKeepsDevicesAndRetainedMQTTMessages(t *testing.T) {
	t.Parallel()
	o, mqtt := newIssuer(t), servers.Address(t)
	a := o.jetStreamAccount("A")
	e := startEstate(t, 1, o.settings(fullResolver, a)+fmt.Sprintf("mqtt { listen: %q }", mqtt), "")
	e.retain(mqtt, "sensor", a.bearer(), 2)
	device := mqttclient.Connect(t, mqtt, mqttclient.Options{User: "sensor", Password: a.bearer()})
	e.pushNewAccount(o)
	e.must(e.hosts[0].node.Reload())
	device.Subscribes(1, "doors/#").Gets("doors/2/0 open", "doors/2/1 open")
}

func TestAPushKeepsTheClientsOfAnAuthCallout(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	o := newIssuer(t)
	auth, a := o.account("AUTH"), o.jetStreamAccount("A")
	serviceKey, serviceFile := auth.user(nil)
	auth.Authorization.AuthUsers.Add(serviceKey)
	auth.Authorization.AllowedAccounts.Add(a.Subject)
	e := startEstate(t, 1, o.settings(fullResolver, auth, a)+"authorization { timeout: 20 }\ndefault_sentinel: "+auth.bearer(), "")
	var callouts atomic.Int32
	service := e.connect(0, nats.UserCredentials(serviceFile))
	_, err := service.Subscribe(server.AuthCalloutSubject, func(m *nats.Msg) {
		callouts.Add(1)
		if err := admit(m, auth, a); err != nil {
			t.Error(err)
		}
	})
	e.must(errors.Join(err, service.Flush()))
	withSentinel, withCredentials := e.connect(0), e.connect(0, auth.login())
	e.must(withSentinel.create("S", 1))
	stop := e.keepPublishing(withSentinel, "S.x")
	e.pushNewAccount(o)
	e.must(withCredentials.reads("S", stop()))
	if got := callouts.Load(); got != 2 {
		t.Errorf("%d callouts for 2 clients", got)
	}
}

// admit responds to an auth callout with a user of the target account.
func admit(m *nats.Msg, auth, target *issuedAccount) error {
	parsed, err := jwt.ParseUnverified(string(m.Data))
	if err != nil {
		return err
	}
	request := parsed.UnverifiedClaims().(*jwt.AuthorizationRequestClaims)
	response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
	response.Audience = request.Server.ID
	if response.Jwt, err = jwt.NewUserClaims(request.UserNkey).Encode(target.key); err != nil {
		return err
	}
	token, err := response.Encode(auth.key)
	return errors.Join(err, m.Respond([]byte(token)))
}

// slowClient connects as soon as a port is open. The returned function sends its CONNECT, which must succeed.
func (e *estate) slowClient(address string) (login func(after string)) {
	dialled := make(chan net.Conn, 1)
	dial := func() bool {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			dialled <- conn
		}
		return err == nil
	}
	if !dial() {
		go func() {
			for e.t.Context().Err() == nil && !dial() {
				time.Sleep(100 * time.Microsecond)
			}
		}()
	}
	return func(after string) {
		e.t.Helper()
		conn := <-dialled
		defer conn.Close()
		e.must(conn.SetDeadline(time.Now().Add(servers.Timeout)))
		_, err := io.WriteString(conn, `CONNECT {"verbose":false,"user":"a","pass":"a"}`+"\r\nPING\r\n")
		lines := bufio.NewScanner(conn)
		for lines.Scan() && (strings.HasPrefix(lines.Text(), "INFO") || lines.Text() == "PING") {
		}
		if lines.Text() != "PONG" {
			e.t.Errorf("a login after %s gets %q: %v", after, lines.Text(), errors.Join(err, lines.Err()))
		}
	}
}

func TestSlowClientsLogInWhileMembersStartComeAndGo(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	e := newEstate(t, 3, withAccounts()+"authorization { timeout: 300 }")
	all := e.hosts
	e.hosts = all[:2]
	login := e.slowClient(all[0].clients)
	e.startAll("")
	login("the start")

	login, e.hosts = e.slowClient(all[0].clients), all
	e.writeTables(2, "")
	e.start(2)
	for i := range 2 {
		e.writeTables(i, "")
		e.must(all[i].node.Reload())
	}
	e.awaitServing()
	login("the addition of a member")

	login = e.slowClient(all[2].clients)
	client, err := nats.Connect(all[0].clients, password("a"))
	e.must(err)
	defer client.Close()
	awaitAddresses := func(want int) {
		t.Helper()
		e.await("clients learn the members' addresses", func() error {
			if got := client.Servers(); len(got) != want {
				return fmt.Errorf("%v, want %d", got, want)
			}
			return nil
		})
	}
	awaitAddresses(3)
	for _, h := range all {
		text, err := os.ReadFile(h.Path("holdfast.toml"))
		e.must(errors.Join(err, os.WriteFile(h.Path("holdfast.toml"), append(text, "leaving = true\n"...), 0o600), h.node.Reload()))
	}
	awaitAddresses(2)
	login("the removal of its member")
}

func TestTheServerIsReloadedOnlyIfItsFilesHaveChanged(t *testing.T) {
	t.Parallel()
	authority := testcert.NewAuthority(t)
	authority.Issue(2, 1)
	e := newEstate(t, 1, "")
	h := e.hosts[0]
	settings := withAccounts() + fmt.Sprintf("include 'more.conf'\npid_file: %q\n", h.Path("pid"))
	writeMore := func(text string) {
		text += fmt.Sprintf("\nwebsocket { listen: '127.0.0.1:-1', tls { cert_file: %q, key_file: %q } }", authority.Files.Cert, authority.Files.Key)
		e.must(os.WriteFile(h.Path("more.conf"), []byte(text), 0o600))
	}
	e.write(0, settings)
	writeMore("")
	sys := e.startAll("").connect(0, password("sys"))
	for _, c := range []struct {
		name    string
		change  func()
		reloads bool
	}{
		{"nothing", func() {}, false},
		{"the node's own file", func() { e.writeTables(0, "[log]\nlevel = 'warn'") }, false},
		{"a comment", func() { e.write(0, settings+"# a comment\n") }, false},
		{"the included file", func() { e.write(0, settings+"max_connections: 50") }, true},
		{"the included file, as at the start", func() { e.write(0, settings) }, true},
		{"a file that it includes", func() { writeMore("max_connections: 60") }, true},
		{"a certificate", func() { authority.Issue(3, 1) }, true},
		{"nothing again", func() {}, false},
	} {
		before := e.loadedAt(sys)
		c.change()
		e.must(h.node.Reload())
		if got := !e.loadedAt(sys).Equal(before); got != c.reloads {
			t.Errorf("changed %s: the server was reloaded: %v, want %v", c.name, got, c.reloads)
		}
	}
	before := e.loadedAt(sys)
	_, err := sys.Request("$SYS.REQ.SERVER."+sys.ConnectedServerId()+".RELOAD", nil, servers.Timeout)
	if e.must(err); e.loadedAt(sys).Equal(before) {
		t.Error("a request of the system account has not reloaded the server")
	}
}

func TestAReloadAppliesAJWTThatWasCopiedIntoTheDirectory(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	o := newIssuer(t)
	e := startEstate(t, 1, o.settings(fullResolver), "")
	a := o.account("A")
	a.push(e.connect(0, o.system.login()), 1)
	user, file := a.user(nil)
	client := e.connect(0, nats.UserCredentials(file))
	a.Revoke(user)
	e.must(os.WriteFile(e.hosts[0].Path("store/jwt/"+a.Subject+".jwt"), []byte(a.sign()), 0o600))
	e.must(e.hosts[0].node.Reload())
	e.awaitDropped(client)
}
