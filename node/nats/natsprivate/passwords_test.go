package natsprivate

import (
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"golang.org/x/crypto/bcrypt"
)

type guardedServer struct {
	*PasswordGuard
	t *testing.T
}

func hashOfPassword(password string) string {
	hash, _ := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	return string(hash)
}

func onFreePort(opts server.Options) *server.Options {
	opts.Host, opts.Port = "127.0.0.1", server.RANDOM_PORT
	opts.NoSigs = true
	opts.AuthTimeout = time.Minute.Seconds()
	return &opts
}

func startGuarded(t *testing.T, opts server.Options) guardedServer {
	s, err := server.NewServer(onFreePort(opts))
	if err != nil {
		t.Fatal(err)
	}
	g := guardedServer{GuardPasswords(s, func(*server.Permissions) (_, _ []string) { return nil, nil }), t}
	s.Start()
	t.Cleanup(s.Shutdown)
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("the server does not listen")
	}
	return g
}

func (g guardedServer) expect(login nats.Option, want error) *nats.Conn {
	g.t.Helper()
	conn, err := nats.Connect(g.server.ClientURL(), nats.NoReconnect(), nats.Timeout(time.Minute), login)
	if !errors.Is(err, want) {
		g.t.Fatalf("got %v, want %v", err, want)
	}
	g.t.Cleanup(conn.Close)
	return conn
}

func (g guardedServer) wouldHash(name string) bool {
	defer readLock(g.server)()
	return isBcrypt((*field[map[string]*server.User](g.server, "users"))[name].Password)
}

func TestTheServerHashesNoVerifiedPasswordAndFollowsAChange(t *testing.T) {
	kept := hashOfPassword("k")
	with := func(password string) server.Options {
		return server.Options{Users: []*server.User{{Username: "kept", Password: kept}, {Username: "edited", Password: hashOfPassword(password)}}}
	}
	g := startGuarded(t, with("old"))
	g.expect(nats.UserInfo("kept", "wrong"), nats.ErrAuthorization)
	stays, leaves := g.expect(nats.UserInfo("kept", "k"), nil), g.expect(nats.UserInfo("edited", "old"), nil)
	if g.wouldHash("kept") {
		t.Error("the server has hashed the password too")
	}
	if err := g.Reload(onFreePort(with("new"))); err != nil {
		t.Fatal(err)
	}
	if g.wouldHash("kept") || len(hashesOf(CurrentOptions(g.server))) != 2 {
		t.Error("the reload has hashed a verified password, or has left it in the options")
	}
	if stays.FlushTimeout(time.Minute) != nil || leaves.FlushTimeout(time.Minute) == nil {
		t.Error("the reload must end only the connection with the old password")
	}
	for _, wrong := range []string{"", "wrong", kept} {
		g.expect(nats.UserInfo("kept", wrong), nats.ErrAuthorization)
	}
	g.expect(nats.UserInfo("edited", "old"), nats.ErrAuthorization)
	g.expect(nats.UserInfo("edited", "new"), nil)
	if g.wouldHash("edited") {
		t.Error("the reload has removed the guard")
	}
}

func TestTheGuardAdmitsOnlyWhomTheServerAdmits(t *testing.T) {
	hash := hashOfPassword("p")
	single := startGuarded(t, server.Options{Username: "u", Password: hash})
	single.expect(nats.UserInfo("u", "p"), nil)
	single.expect(nats.UserInfo("other", "p"), nats.ErrAuthorization)
	single.expect(nats.UserInfo("u", ""), nats.ErrAuthorization)

	token := startGuarded(t, server.Options{Authorization: hash})
	token.expect(nats.Token("p"), nil)
	token.expect(nats.Token(hash), nats.ErrAuthorization)

	listed := startGuarded(t, server.Options{NoAuthUser: "u", Users: []*server.User{
		{Username: "u", Password: hash}, {Username: "device", Password: hash, AllowedConnectionTypes: map[string]struct{}{"MQTT": {}}},
	}})
	listed.expect(nats.UserInfo("u", "p"), nil)
	listed.expect(nats.UserInfo("", ""), nats.ErrAuthorization)
	listed.expect(nats.UserInfo("device", "p"), nats.ErrAuthorization)
}

// nats.go gives up if a PING comes before the PONG that confirms its login.
func TestALoginThatWaitsGetsNoPingBeforeItsPong(t *testing.T) {
	g := startGuarded(t, server.Options{Users: []*server.User{{Username: "u", Password: hashOfPassword("p")}}})
	g.mu.Lock() // as a reload does
	time.AfterFunc(firstPingDelay*3/2, g.mu.Unlock)
	g.expect(nats.UserInfo("u", "p"), nil)
}

func TestAnOrdinaryLoginCopiesNoOptions(t *testing.T) {
	opts := &server.Options{Username: "u", Password: "plain"}
	if got, err := new(attempt).withSingleLogin(opts); got != opts || err != nil {
		t.Errorf("the login has got other options, or the error %v", err)
	}
}
