package node_test

import (
	"cmp"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	natsheader "holdfast/internal/header"
	"holdfast/node"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/mqttclient"
)

const recordingStream = `
[[stream]]
name = "REC"
subjects = ["rec.>"]
metadata = { "holdfast.record_sender" = "true" }
`

// loginSite checks whom one stream names for each way to log in.
type loginSite struct {
	*testing.T
	node     *inprocess.Node
	mqtt     string
	js       jetstream.JetStream
	expected map[string][]natsheader.Sender
}

func newLoginSite(t *testing.T, description servers.Cluster, mqttKeys string) *loginSite {
	s := &loginSite{T: t, mqtt: servers.Address(t), expected: map[string][]natsheader.Sender{}}
	description.Tables = fmt.Sprintf("[mqtt]\nlisten = %q\n%s\n%s", s.mqtt, mqttKeys, description.Tables)
	s.node = inprocess.Start(t, description)
	return s
}

func (s *loginSite) expect(sender natsheader.Sender) (payload string) {
	payload = fmt.Sprint(len(s.expected))
	s.expected[payload] = []natsheader.Sender{sender}
	return payload
}

// program publishes over NATS. The first one must be allowed to do everything.
func (s *loginSite) program(want string, login ...nats.Option) {
	s.Helper()
	js, err := jetstream.New(connect(s, s.node.Member.URL(), login...))
	must(s, err)
	if s.js == nil {
		s.js = js
		_, err = js.CreateStream(s.Context(), jetstream.StreamConfig{Name: "REC", Subjects: []string{"rec.>"}, Metadata: recordsSenders})
		must(s, err)
	}
	_, err = js.Publish(s.Context(), "rec.x", []byte(s.expect(natsheader.Sender{User: want})))
	must(s, err)
	awaitSenders(s.T, s.js, "REC", s.expected)
}

func (s *loginSite) device(want, address, user, password string) {
	s.Helper()
	var sender natsheader.Sender
	if want != "" {
		sender = natsheader.Sender{User: want, Client: "valve"}
	}
	device := mqttclient.Connect(s, address, mqttclient.Options{ID: "valve", User: user, Password: password})
	device.Publishes(0, "rec/x", s.expect(sender))
	device.Publishes(1, "rec/x", s.expect(sender))
	awaitSenders(s.T, s.js, "REC", s.expected)
	device.Leaves()
}

var claimsBoss = nats.UserInfo("boss", "unchecked")

func TestALoginThatProvesNoUserHasNoSender(t *testing.T) {
	t.Run("no login", func(t *testing.T) {
		s := newLoginSite(t, servers.Cluster{}, "")
		s.program("", claimsBoss)
		s.device("", s.mqtt, "boss", "")
	})
	t.Run("a token", func(t *testing.T) {
		s := newLoginSite(t, servers.Cluster{Include: "authorization { token: secret }"}, "")
		s.program("", nats.Token("secret"), claimsBoss)
		s.device("", s.mqtt, "boss", "secret")
	})
	t.Run("a single user, and a token for devices", func(t *testing.T) {
		s := newLoginSite(t, servers.Cluster{Include: "authorization { user: boss, password: pw }\nmqtt { authorization { token: secret } }"}, "")
		s.program("boss", nats.UserInfo("boss", "pw"))
		s.device("", s.mqtt, "boss", "secret")
	})
	t.Run("a guest", func(t *testing.T) {
		s := newLoginSite(t, servers.Cluster{Include: "authorization { users: [{user: guest}, {user: anna, password: pw}] }\nno_auth_user: guest"}, "")
		s.program("")
		s.device("", s.mqtt, "", "")
		s.device("anna", s.mqtt, "anna", "pw")
	})
}

func TestAUserIsRecordedByNameWithEachOfItsLogins(t *testing.T) {
	hash, err := bcrypt.GenerateFromPassword([]byte("pw"), bcrypt.MinCost)
	must(t, err)
	key, public := newKey(t, nkeys.CreateUser)
	users := fmt.Sprintf("[[user]]\nname = 'billing'\npassword_hash = %q\npassword_version = 2\nadmin = true\n[[user]]\nname = 'robot'\nnkey = %q\nadmin = true\n", hash, public)
	s := newLoginSite(t, servers.Cluster{Tables: users}, "")
	s.program("billing", nats.UserInfo("billing.2", "pw"))
	s.device("billing", s.mqtt, "billing.2", "pw")
	s.program("robot", nats.Nkey(public, key.Sign), nats.UserInfo("billing.2", ""))
}

func TestOnlyTheNameThatACalloutSetsIsRecorded(t *testing.T) {
	issuer, public := newKey(t, nkeys.CreateAccount)
	s := newLoginSite(t, servers.Cluster{Include: fmt.Sprintf(`accounts { AUTH { users: [{ user: auth, password: pw }] }, APP { jetstream: enabled } }
		authorization { timeout: 20, auth_callout { issuer: %s, account: AUTH, auth_users: [auth] } }`, public)}, "")
	service := connect(t, s.node.Member.URL(), nats.UserInfo("auth", "pw"))
	_, err := service.Subscribe("$SYS.REQ.USER.AUTH", func(m *nats.Msg) {
		request, _ := jwt.DecodeAuthorizationRequestClaims(string(m.Data)) // after an error here, the login fails
		user, response := jwt.NewUserClaims(request.UserNkey), jwt.NewAuthorizationResponseClaims(request.UserNkey)
		user.Audience, user.Name = "APP", strings.TrimPrefix(request.ConnectOptions.Password, "of:")
		response.Audience = request.Server.ID
		response.Jwt, _ = user.Encode(issuer)
		signed, _ := response.Encode(issuer)
		_ = m.Respond([]byte(signed))
	})
	must(t, err)
	must(t, service.FlushTimeout(servers.Timeout))
	for _, name := range []string{"anna", ""} {
		s.program(name, nats.UserInfo("boss", "of:"+name))
		s.device(name, s.mqtt, "boss", "of:"+name)
	}
}

func TestAJWTIsRecordedByItsNameOrItsKey(t *testing.T) {
	operator, operatorKey := newKey(t, nkeys.CreateOperator)
	account, accountKey := newKey(t, nkeys.CreateAccount)
	_, systemKey := newKey(t, nkeys.CreateAccount)
	claims := jwt.NewAccountClaims(accountKey)
	claims.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: -1, MemoryStorage: -1, Streams: -1, Consumer: -1}
	s := newLoginSite(t, servers.Cluster{Include: fmt.Sprintf("operator: %s\nsystem_account: %s\nresolver: MEMORY\nresolver_preload { %s: %s, %s: %s }",
		encodeClaims(t, jwt.NewOperatorClaims(operatorKey), operator), systemKey,
		systemKey, encodeClaims(t, jwt.NewAccountClaims(systemKey), operator), accountKey, encodeClaims(t, claims, operator))}, "")
	for _, name := range []string{"anna", ""} {
		key, public := newKey(t, nkeys.CreateUser)
		user := jwt.NewUserClaims(public)
		user.Name, user.BearerToken = name, true
		token := encodeClaims(t, user, account)
		s.program(cmp.Or(name, public), nats.UserJWT(func() (string, error) { return token, nil }, key.Sign), claimsBoss)
		s.device(cmp.Or(name, public), s.mqtt, "boss", token)
	}
}

func TestAUserOfMosquittoIsRecordedOnlyWithAPassword(t *testing.T) {
	dir, open, guarded := t.TempDir(), servers.Address(t), servers.Address(t)
	listener := func(address string) string {
		host, port, _ := net.SplitHostPort(address)
		return "listener " + port + " " + host + "\n"
	}
	salt := []byte("twelve bytes")
	sum := sha512.Sum512(append([]byte("pw"), salt...))
	encode := base64.StdEncoding.EncodeToString
	must(t, os.WriteFile(filepath.Join(dir, "passwords"), []byte("anna:$6$"+encode(salt)+"$"+encode(sum[:])+"\n"), 0o600))
	conf := "per_listener_settings true\n" + listener(open) + "allow_anonymous true\n" + listener(guarded) + "password_file " + filepath.Join(dir, "passwords") + "\n"
	must(t, os.WriteFile(filepath.Join(dir, "mosquitto.conf"), []byte(conf), 0o600))
	s := newLoginSite(t, servers.Cluster{Include: "authorization { users: [{user: admin, password: pw}] }"},
		fmt.Sprintf("include = %q", filepath.Join(dir, "mosquitto.conf")))
	s.program("admin", nats.UserInfo("admin", "pw"))
	s.device("", open, "anna", "any")
	s.device("mosquitto:anna", guarded, "anna", "pw")
}

func TestABridgeIsRecordedByItsName(t *testing.T) {
	far := newLoginSite(t, servers.Cluster{}, "")
	device := mqttclient.Connect(t, far.mqtt, mqttclient.Options{ID: "far"})
	device.Retains("rec/x", "0")
	s := newLoginSite(t, servers.Cluster{Tables: recordingStream},
		fmt.Sprintf("[[mqtt.bridge]]\nname = 'cloud'\naddresses = [%q]\nno_tls = true\nin = ['rec/#']", far.mqtt))
	js, err := jetstream.New(connect(t, s.node.Member.URL()))
	must(t, err)
	awaitProbe(t, func() error {
		_, err := js.Stream(t.Context(), "REC")
		return err
	})
	s.expect(natsheader.Sender{Bridge: "cloud"})
	awaitSenders(t, js, "REC", s.expected)
	device.Publishes(0, "rec/x", s.expect(natsheader.Sender{Bridge: "cloud"}))
	awaitSenders(t, js, "REC", s.expected)
}

func TestCheckWarnsWhereAnotherMemberTakesARecordedSubject(t *testing.T) {
	const hub = "leafnodes { remotes: [{url: 'nats://127.0.0.1:1'}] }\n"
	for include, warns := range map[string]bool{
		"": false, hub: false, "mappings { a: rec.a }": false, hub + "mappings { a: b }": false,
		hub + "mappings { a: rec.a }": true,
		"leafnodes { listen: '127.0.0.1:1', remotes: [{url: 'nats://127.0.0.1:2'}] }": true,
	} {
		cluster := inprocess.NewCluster(t, servers.Cluster{Include: include, Tables: recordingStream}, 3)
		cluster.Configure()
		cfg, err := config.Load(cluster[0].File, config.Overrides{}, node.Check)
		must(t, err)
		if got := fmt.Sprint(cfg.Notes()); strings.Contains(got, "no sender") != warns {
			t.Errorf("%s: the warnings are %s", include, got)
		}
	}
}
