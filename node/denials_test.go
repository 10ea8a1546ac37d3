package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/wait"
)

const (
	resendRequest  = "$JS.API.HOLDFAST.RESEND.PAY.pay.out"
	migrateRequest = "$JS.API.STREAM.MIGRATE.BEGIN.PAY"
)

// deniedClient learns of each violation from the server.
type deniedClient struct {
	*nats.Conn
	t *testing.T
}

func connectDenied(t *testing.T, n *inprocess.Node, options ...nats.Option) deniedClient {
	t.Helper()
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	return deniedClient{connect(t, n.ClientURL(), append(options, quiet, nats.NoReconnect())...), t}
}

// isDenied publishes on a subject. The server reports a violation before it responds to the flush.
func (c deniedClient) isDenied(subject string) bool {
	c.t.Helper()
	must(c.t, c.Publish("pay.before", nil)) // its violation replaces the last error
	must(c.t, c.Publish(subject, nil))
	must(c.t, c.FlushTimeout(servers.Timeout))
	return strings.Contains(fmt.Sprint(c.LastError()), fmt.Sprintf("Publish to %q", subject))
}

func (c deniedClient) expectDenied(want bool, subjects ...string) {
	c.t.Helper()
	for _, subject := range subjects {
		if got := c.isDenied(subject); got != want {
			c.t.Errorf("%s is denied: %t, want %t", subject, got, want)
		}
	}
}

func (c deniedClient) expectOwnRequestsDenied() {
	c.t.Helper()
	c.expectDenied(true, resendRequest, migrateRequest, "$JS.hub.API.HOLDFAST.RESEND.PAY.pay.out", "$JS.holdfast-stan.API.CLAIM.x", "$JS.north.API.TUNNEL.CALL.x")
	c.expectDenied(false, "orders.new", "$JS.API.INFO", "$SYS.REQ.ACCOUNT.PING.CONNZ")
	_, err := c.SubscribeSync("$JS.north.API.TUNNEL.OUT.*")
	must(c.t, err)
	must(c.t, c.FlushTimeout(servers.Timeout))
	if err := c.LastError(); !strings.Contains(fmt.Sprint(err), `Subscription to "$JS.north`) {
		c.t.Errorf("a subscription to a tunnel has the error %v", err)
	}
}

func newKey(t *testing.T, create func() (nkeys.KeyPair, error)) (pair nkeys.KeyPair, public string) {
	t.Helper()
	pair, err := create()
	must(t, err)
	public, err = pair.PublicKey()
	must(t, err)
	return pair, public
}

func encodeClaims(t *testing.T, claims jwt.Claims, signer nkeys.KeyPair) string {
	t.Helper()
	token, err := claims.Encode(signer)
	must(t, err)
	return token
}

func reloadInclude(t *testing.T, n *inprocess.Node, include string) {
	t.Helper()
	n.Description.Include = include
	n.Configure()
	must(t, n.Reload())
}

func TestTheUsersOfNATSConfSendOwnRequestsOnlyIfTheirPermissionsNameThem(t *testing.T) {
	t.Parallel()
	key, public := newKey(t, nkeys.CreateUser)
	include := fmt.Sprintf(`authorization {
		default_permissions: { publish: { deny: ["pay.>", "secret/#"] } }
		users: [
			{ user: app, password: p }
			{ nkey: %s }
			{ user: mover, password: p, permissions: { publish: ["$JS.API.>", "$JS.API.STREAM.MIGRATE.>"] } }
			{ user: monitor, password: p, permissions: { publish: "$SYS.REQ.>" } }
			{ user: writer, password: p, permissions: { subscribe: "_INBOX.>" } }
		]}`, public)
	n := inprocess.Start(t, servers.Cluster{Include: include})
	app, keyed := connectDenied(t, n, nats.UserInfo("app", "p")), connectDenied(t, n, nats.Nkey(public, key.Sign))
	mover := connectDenied(t, n, nats.UserInfo("mover", "p"))
	for _, setting := range []string{"\nmax_control_line: 5000", ""} {
		for _, c := range []deniedClient{app, keyed} {
			c.expectOwnRequestsDenied()
			c.expectDenied(true, "secret", "secret.door")
		}
		mover.expectDenied(false, migrateRequest)
		mover.expectDenied(true, resendRequest)
		connectDenied(t, n, nats.UserInfo("monitor", "p")).expectDenied(false, "$SYS.REQ.ACCOUNT.PING.CONNZ")
		connectDenied(t, n, nats.UserInfo("writer", "p")).expectDenied(false, resendRequest)
		reloadInclude(t, n, include+setting)
	}
}

func TestTheUsersOfACalloutAreDeniedOwnRequests(t *testing.T) {
	t.Parallel()
	issuer, public := newKey(t, nkeys.CreateAccount)
	include := func(password string) string {
		return fmt.Sprintf(`accounts { AUTH { users: [{ user: auth, password: %s }] }, APP { jetstream: enabled } }
			authorization { timeout: 20, auth_callout { issuer: %s, account: AUTH, auth_users: [auth] } }`, password, public)
	}
	n := inprocess.Start(t, servers.Cluster{Include: include("first")})
	serve := func(password string) {
		service := connect(t, n.ClientURL(), nats.UserInfo("auth", password), nats.NoReconnect())
		_, err := service.Subscribe("$SYS.REQ.USER.AUTH", func(m *nats.Msg) {
			request, _ := jwt.DecodeAuthorizationRequestClaims(string(m.Data)) // after an error here, the login fails
			user, response := jwt.NewUserClaims(request.UserNkey), jwt.NewAuthorizationResponseClaims(request.UserNkey)
			user.Audience, user.Pub.Deny = "APP", []string{"pay.>"}
			response.Audience = request.Server.ID
			response.Jwt, _ = user.Encode(issuer)
			signed, _ := response.Encode(issuer)
			_ = m.Respond([]byte(signed))
		})
		must(t, err)
		must(t, service.FlushTimeout(servers.Timeout))
	}
	serve("first")
	before := connectDenied(t, n, nats.UserInfo("app", "p"))
	before.expectOwnRequestsDenied()

	reloadInclude(t, n, include("first")+"\nmax_control_line: 5000")
	before.expectOwnRequestsDenied()

	reloadInclude(t, n, include("second")) // the server closes the clients of a changed callout
	serve("second")
	connectDenied(t, n, nats.UserInfo("app", "p")).expectOwnRequestsDenied()
	if nc, err := nats.Connect(n.ClientURL(), nats.UserInfo("auth", "first")); err == nil {
		nc.Close()
		t.Error("the service's old password still works")
	}
}

func TestTheUsersOfJWTsAreDeniedOwnRequests(t *testing.T) {
	t.Parallel()
	operator, operatorID := newKey(t, nkeys.CreateOperator)
	account, accountID := newKey(t, nkeys.CreateAccount)
	_, systemID := newKey(t, nkeys.CreateAccount)
	common := fmt.Sprintf("operator: %s\nsystem_account: %s\nresolver: MEMORY\n", encodeClaims(t, jwt.NewOperatorClaims(operatorID), operator), systemID)
	system := encodeClaims(t, jwt.NewAccountClaims(systemID), operator)
	include := func(deniedByDefault ...string) string {
		claims := jwt.NewAccountClaims(accountID)
		claims.Limits.DiskStorage = -1
		claims.DefaultPermissions.Pub.Deny = deniedByDefault
		return common + fmt.Sprintf("resolver_preload { %s: %s, %s: %s }\n", systemID, system, accountID, encodeClaims(t, claims, operator))
	}
	n := inprocess.Start(t, servers.Cluster{Include: include()})
	logIn := func(denied ...string) deniedClient {
		key, public := newKey(t, nkeys.CreateUser)
		claims := jwt.NewUserClaims(public)
		claims.Pub.Deny = denied
		token := encodeClaims(t, claims, account)
		return connectDenied(t, n, nats.UserJWT(func() (string, error) { return token, nil }, key.Sign))
	}
	restricted, plain := logIn("pay.>"), logIn()
	restricted.expectOwnRequestsDenied()
	plain.expectDenied(false, resendRequest)

	reloadInclude(t, n, include("pay.>"))
	restricted.expectOwnRequestsDenied()
	wait.Until(t, servers.Timeout, "the new default permissions", func() bool { return plain.isDenied(resendRequest) })
	plain.expectOwnRequestsDenied()
}
