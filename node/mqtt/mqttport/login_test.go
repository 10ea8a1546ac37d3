package mqttport

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/nats/natsprivate"
)

// certificate is self-signed for the name pump. Both ends use it.
type certificate struct {
	files  string // the keys of a tls block
	pin    string
	client *tls.Config
}

func newCertificate(t testing.TB) certificate {
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{"pump"}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	leaf := must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, template, template, public, key))))
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})...)
	path := filepath.Join(t.TempDir(), "pump.pem")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(leaf)
	return certificate{
		files:  fmt.Sprintf("cert_file: %[1]q, key_file: %[1]q, ca_file: %[1]q, timeout: 20", path),
		pin:    fmt.Sprintf("%x", sha256.Sum256(leaf.RawSubjectPublicKeyInfo)),
		client: &tls.Config{RootCAs: roots, ServerName: "pump", Certificates: []tls.Certificate{must(tls.X509KeyPair(text, text))}},
	}
}

func (c certificate) port(more string) string {
	return `mqtt { listen: "127.0.0.1:-1", tls { ` + c.files + "\n" + more + " } }\n"
}

func (p *peer) secure(config *tls.Config) *peer {
	p.Conn = tls.Client(p.Conn, config)
	return p
}

// attempt is one way to log in. Want is the account, "refused" for a CONNACK that says so, or "closed".
type attempt struct {
	user, password string
	tls            *tls.Config
	webSocket      bool
	want           string
}

// try returns the outcome, and what the server reports about an accepted connection.
func (s *site) try(a attempt, clientID string) (outcome, report string) {
	var p *peer
	switch {
	case a.webSocket:
		p = s.dialWebSocket(a.tls)
	case a.tls != nil:
		p = s.dial().secure(a.tls)
	default:
		p = s.dial()
	}
	p.clientID = clientID
	p.sendConnect(a.user, a.password)
	responses := make(chan []byte)
	go func() {
		response := make([]byte, len(connAck))
		_, _ = io.ReadFull(p, response) // a short response is no CONNACK
		responses <- response
	}()
	var response []byte
	select {
	case in := <-s.inputs:
		in.Link.Send(connAck)
		response = <-responses
		if in.account != a.want {
			s.t.Errorf("the broker of %q has got the device of %q", in.account, a.want)
		}
	case response = <-responses:
	}
	switch {
	case response[0] != connAck[0]:
		return "closed", ""
	case response[3] != 0:
		return "refused", ""
	}
	for _, c := range must(s.nats.Connz(&server.ConnzOptions{Username: true})).Conns {
		if loopback(c.Port) == p.LocalAddr().String() {
			outcome = s.nats.GetClient(c.Cid).Account().Name
			report = fmt.Sprint(c.Kind, c.Type, c.MQTTClient, c.IP, c.AuthorizedUser)
			if !a.webSocket { // the gateway does not report the TLS of a WebSocket
				report += fmt.Sprint(c.TLSVersion, len(c.TLSPeerCerts))
			}
		}
	}
	return outcome, report
}

// operator is the configuration of an operator with one account.
type operator struct {
	key, account nkeys.KeyPair
	claims       *jwt.AccountClaims
}

func newOperator() *operator {
	o := &operator{key: must(nkeys.CreateOperator()), account: must(nkeys.CreateAccount())}
	o.claims = jwt.NewAccountClaims(must(o.account.PublicKey()))
	o.claims.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}
	return o
}

func (o *operator) config() string {
	system := must(must(nkeys.CreateAccount()).PublicKey())
	return plainPort + fmt.Sprintf("operator: %q\nsystem_account: %s\nresolver: MEMORY\nresolver_preload { %s: %q, %s: %q }",
		must(jwt.NewOperatorClaims(must(o.key.PublicKey())).Encode(o.key)), system,
		system, must(jwt.NewAccountClaims(system).Encode(o.key)), o.claims.Subject, must(o.claims.Encode(o.key)))
}

func (o *operator) user(edit func(*jwt.UserClaims)) string {
	claims := jwt.NewUserClaims(must(must(nkeys.CreateUser()).PublicKey()))
	claims.BearerToken = true
	edit(claims)
	return must(claims.Encode(o.account))
}

// serveCallout admits the user guest to the account A, if the request describes its connection.
func serveCallout(s *site, issuer nkeys.KeyPair) {
	nc := s.client(as("auth"))
	must(nc.Subscribe("$SYS.REQ.USER.AUTH", func(m *nats.Msg) {
		request := must(jwt.DecodeAuthorizationRequestClaims(string(m.Data)))
		user, response := jwt.NewUserClaims(request.UserNkey), jwt.NewAuthorizationResponseClaims(request.UserNkey)
		user.Audience, response.Audience = "A", request.Server.ID
		from := request.ClientInformation
		if request.ConnectOptions.Username == "guest" && strings.HasPrefix(from.MQTT, "pump") && from.Host == "127.0.0.1" && request.TLS != nil {
			response.Jwt = must(user.Encode(issuer))
		} else {
			response.Error = "unknown"
		}
		_ = m.Respond([]byte(must(response.Encode(issuer))))
	}))
	_ = nc.Flush()
}

func TestEveryLoginEndsAsAtTheGateway(t *testing.T) {
	cert, op, issuer := newCertificate(t), newOperator(), must(nkeys.CreateAccount())
	anonymous := &tls.Config{RootCAs: cert.client.RootCAs, ServerName: "pump"}
	users := fmt.Sprintf(`accounts { A { jetstream: enabled, users [ {user: pump, password: secret}, {user: hashed, password: %q},
		{user: wired, password: secret, allowed_connection_types: [MQTT]}, {user: web, password: secret, allowed_connection_types: [MQTT_WS]} ] } }`,
		must(bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)))
	mapped := `accounts { A { jetstream: enabled, users [ {user: pump} ] } }`
	for name, c := range map[string]struct {
		config   string
		prepare  func(*site)
		attempts []attempt
	}{
		"open": {config: plainPort, attempts: []attempt{{want: "$G"}, {user: "any", password: "thing", want: "$G"}}},
		"users": {config: plainPort + webSocketPort + users, attempts: []attempt{
			{want: "refused"}, {user: "pump", password: "wrong", want: "refused"}, {user: "pump", password: "secret", want: "A"},
			{user: "hashed", password: "secret", want: "A"}, {user: "hashed", password: "wrong", want: "refused"},
			{user: "wired", password: "secret", want: "A"}, {user: "wired", password: "secret", webSocket: true, want: "refused"},
			{user: "web", password: "secret", want: "refused"}, {user: "web", password: "secret", webSocket: true, want: "A"},
		}},
		"token": {config: plainPort + `authorization { token: secret }`, attempts: []attempt{
			{user: "any", password: "secret", want: "$G"}, {user: "any", password: "wrong", want: "refused"},
		}},
		"authorization of the port": {config: `mqtt { listen: "127.0.0.1:-1", authorization { user: pump, password: secret } }`, attempts: []attempt{
			{user: "pump", password: "secret", want: "$G"}, {want: "refused"},
		}},
		"no_auth_user": {config: `mqtt { listen: "127.0.0.1:-1", no_auth_user: wired }` + "\n" + webSocketPort + users, attempts: []attempt{
			{want: "A"}, {webSocket: true, want: "refused"},
		}},
		"TLS map": {config: cert.port("verify_and_map: true") + mapped, attempts: []attempt{
			{tls: cert.client, want: "A"}, {tls: anonymous, user: "pump", want: "closed"}, {user: "pump", want: "closed"},
		}},
		"TLS map over WebSocket": {
			config:   cert.port("verify_and_map: true") + `websocket { listen: "127.0.0.1:-1", tls { verify: true, ` + cert.files + " } }\n" + mapped,
			attempts: []attempt{{tls: cert.client, webSocket: true, want: "A"}},
		},
		"pinned":        {config: cert.port(`verify: true, pinned_certs: ["` + cert.pin + `"]`), attempts: []attempt{{tls: cert.client, want: "$G"}}},
		"not pinned":    {config: cert.port(`verify: true, pinned_certs: ["` + strings.Repeat("a", 64) + `"]`), attempts: []attempt{{tls: cert.client, want: "closed"}}},
		"allow_non_tls": {config: cert.port("") + "allow_non_tls: true", attempts: []attempt{{tls: anonymous, want: "$G"}, {want: "$G"}}},
		"JWT": {config: op.config(), attempts: []attempt{
			{user: "any", password: op.user(func(u *jwt.UserClaims) { u.Src.Add("127.0.0.0/8") }), want: op.claims.Subject},
			{user: "any", password: op.user(func(u *jwt.UserClaims) { u.Src.Add("192.0.2.0/24") }), want: "refused"},
			{user: "any", password: op.user(func(u *jwt.UserClaims) { u.BearerToken = false }), want: "refused"},
			{user: "any", password: op.user(func(u *jwt.UserClaims) { u.Expires = 1 }), want: "refused"},
			{user: "any", password: op.user(func(u *jwt.UserClaims) { u.AllowedConnectionTypes.Add("STANDARD") }), want: "refused"},
		}},
		"callout": {
			config: cert.port("") + fmt.Sprintf(`accounts { AUTH { users [ {user: auth, password: secret} ] }, A { jetstream: enabled } }
				authorization { timeout: 20, auth_callout { issuer: %s, account: AUTH, auth_users: [auth] } }`, must(issuer.PublicKey())),
			prepare:  func(s *site) { serveCallout(s, issuer) },
			attempts: []attempt{{tls: anonymous, user: "guest", want: "A"}, {tls: anonymous, user: "stranger", want: "refused"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			sites := []*site{startGateway(t, c.config), startSite(t, c.config)}
			for _, s := range sites {
				if c.prepare != nil {
					c.prepare(s)
				}
			}
			for index, a := range c.attempts {
				var reports []string
				for place, s := range sites {
					outcome, report := s.try(a, fmt.Sprint("pump", index))
					if reports = append(reports, report); outcome != a.want || report != reports[0] {
						t.Errorf("attempt %d at site %d: %s with %q, want %s with %q", index, place, outcome, report, a.want, reports[0])
					}
				}
			}
		})
	}
}

func TestConnectionLimitsRefuseADevice(t *testing.T) {
	for _, limit := range []string{"max_connections: 1", `accounts { A { limits { max_connections: 1 }, users [ {user: pump, password: secret} ] } }`} {
		s := startSite(t, plainPort+limit)
		first, link := s.connect("pump")
		second := s.dial()
		second.sendConnect("pump", "secret")
		second.expect([]byte{0x20, 2, 0, 3})
		link.Close()
		first.rest()
		s.connect("pump")
	}
}

func TestUserOfACertificateCannotLogInElsewhere(t *testing.T) {
	s := startSite(t, newCertificate(t).port("verify_and_map: true")+`authorization { users [ {user: pump} ] }`)
	if nc, err := nats.Connect(s.nats.ClientURL(), nats.UserInfo("pump", "")); err == nil {
		nc.Close()
		t.Error("the user has logged in at the NATS port without a certificate")
	}
	if conn, err := net.Dial("tcp", natsprivate.GatewayListener(s.nats).Addr().String()); err == nil {
		_ = conn.Close()
		t.Error("the gateway's own listener takes connections")
	}
	if got, want := must(s.nats.Varz(nil)).MQTT.Port, s.port.Addr().(*net.TCPAddr).Port; got != want {
		t.Errorf("the server reports the port %d, want %d", got, want)
	}
}

func TestServerEndsALoginButLeavesTheSocketToTheBroker(t *testing.T) {
	cert := newCertificate(t)
	const users = `accounts { A { users [ {user: pump, password: secret, permissions { subscribe: "cmd.>" }} ] }, B { users [ {user: app} ] } }`
	for name, end := range map[string]func(s *site, port string){
		"deleted": func(s *site, port string) { s.reload(port + strings.Replace(users, "pump", "gone", 1)) },
		"moved": func(s *site, port string) {
			s.reload(port + strings.NewReplacer("A {", "B {", "B {", "A {").Replace(users))
		},
		"narrowed": func(s *site, port string) { s.reload(port + strings.Replace(users, "cmd.>", "cmd.other", 1)) },
		"kicked":   func(s *site, _ string) { _ = s.nats.DisconnectClientByID(must(s.nats.Connz(nil)).Conns[0].Cid) },
	} {
		for _, port := range []string{plainPort, cert.port("")} {
			t.Run(name, func(t *testing.T) {
				s := startSite(t, port+users)
				p := s.dial()
				if port != plainPort {
					p.secure(cert.client)
				}
				link := s.logIn(p, "pump")
				link.MaySubscribe("cmd.pump", "")
				s.reload(port + users)
				p.send(&packet.Packet{Type: packet.PingReq})
				s.next(device.Received)

				end(s, port)
				s.expectEnd(packet.NotAuthorized)
				link.Send([]byte("last words"))
				link.Close()
				if got := p.rest(); string(got) != "last words" || len(s.inputs) > 0 || s.nats.NumClients() > 0 {
					t.Fatalf("the device got %q; %d more inputs, %d clients", got, len(s.inputs), s.nats.NumClients())
				}
			})
		}
	}
}

// With TLS, a goroutine tells the link that the server has dropped its login. A busy node may run it late.
func TestDeviceCannotPublishOnceItsLoginIsDropped(t *testing.T) {
	const users = `authorization { users [ {user: pump, password: secret}, {user: revoked, password: secret} ] }`
	cert := newCertificate(t)
	s := startSite(t, cert.port("")+users)
	p := s.dial()
	p.secure(cert.client)
	l := s.logIn(p, "pump").(*link)
	neverTells := func() {}
	l.record = must(natsprivate.LogIn(s.nats, natsprivate.Credentials{Conn: l.conn, User: "revoked", Password: "secret"}, neverTells))

	s.reload(cert.port("") + strings.Replace(users, "revoked", "other", 1))
	p.send(&packet.Packet{Type: packet.Publish, Topic: "late"})
	s.expectEnd(packet.NotAuthorized)
}

func TestJWTHasLimitsAndEnds(t *testing.T) {
	t.Parallel()
	op := newOperator()
	s := startSite(t, op.config())
	logIn := func(edit func(*jwt.UserClaims)) *device.Login {
		s.dial().sendConnect("any", op.user(edit))
		return s.next(device.Received).Link.Login()
	}
	login := logIn(func(u *jwt.UserClaims) { u.Limits.Payload, u.Limits.Subs = 500, 7 })
	if login.MaxPacketBytes != 500 || login.MaxSubscriptions != 7 || !nkeys.IsValidPublicUserKey(login.User) {
		t.Fatalf("the login is %+v", login)
	}
	op.claims.RevokeAt(login.User, time.Now().Add(time.Hour))
	s.nats.UpdateAccountClaims(natsprivate.Loaded(s.nats, op.claims.Subject), op.claims)
	s.expectEnd(packet.NotAuthorized)

	logIn(func(u *jwt.UserClaims) { u.Expires = time.Now().Unix() + 2 })
	s.expectEnd(packet.NotAuthorized)
}

func TestSystemAccountLearnsOfConnectionsAndTheirMessages(t *testing.T) {
	s := startSite(t, plainPort+`system_account: SYS, accounts { SYS { users [ {user: admin, password: secret} ] }, A { users [ {user: pump, password: secret} ] } }`)
	events := subscribe(s.client(as("admin")), "$SYS.ACCOUNT.A.*")
	p, link := s.connect("pump")
	p.send(&packet.Packet{Type: packet.Publish, Topic: "a", Payload: []byte("21")})
	s.next(device.Received)
	link.Close()
	for _, want := range []string{`client_connect"`, `"sent":{"msgs":1,"bytes":2`} {
		if event := must(events.NextMsg(timeout)).Data; !bytes.Contains(event, []byte(want)) || !bytes.Contains(event, []byte(`"client_id":"pump"`)) {
			t.Errorf("the event %s lacks %s or the client ID", event, want)
		}
	}
}

func TestReloadRenewsTheCertificate(t *testing.T) {
	s, next := startSite(t, newCertificate(t).port("")), newCertificate(t)
	s.reload(next.port(""))
	s.logIn(s.dial().secure(next.client), "")
}
