package jsclient

import (
	"bytes"
	"crypto/tls"
	"net/url"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"holdfast/internal/migrateapi"
	"holdfast/test/servers/natsserver"
	"holdfast/test/testcert"
)

// A failure of the raw subscription would only make a migration slow, so it has a test of its own.
func TestARawSubscriptionUsesTheCredentialsOfItsConnection(t *testing.T) {
	authority := testcert.NewAuthority(t)
	authority.Issue(2, 1)
	files := authority.Files
	secure := func(first bool) func(*server.Options) {
		return func(o *server.Options) {
			config, err := server.GenTLSConfig(&server.TLSConfigOpts{CertFile: files.Cert, KeyFile: files.Key, CaFile: files.CA, Verify: true})
			if err != nil {
				t.Fatal(err)
			}
			o.TLSConfig, o.TLSVerify, o.TLSHandshakeFirst, o.TLSTimeout = config, true, first, Timeout.Seconds()
		}
	}
	certificates := []nats.Option{nats.Secure(&tls.Config{ServerName: "n1"}), nats.RootCAs(files.CA), nats.ClientCert(files.Cert, files.Key)}
	key, _ := nkeys.CreateUser()
	public, _ := key.PublicKey()
	for name, c := range map[string]struct {
		server func(*server.Options)
		user   *url.Userinfo
		client []nats.Option
	}{
		"password":  {server: func(o *server.Options) { o.Username, o.Password = "app", "p@ss" }, user: url.UserPassword("app", "p@ss")},
		"token":     {server: func(o *server.Options) { o.Authorization = "token" }, user: url.User("token")},
		"nkey":      {server: func(o *server.Options) { o.Nkeys = []*server.NkeyUser{{Nkey: public}} }, client: []nats.Option{nats.Nkey(public, key.Sign)}},
		"TLS":       {server: secure(false), client: certificates},
		"TLS first": {server: secure(true), client: append([]nats.Option{nats.TLSHandshakeFirst()}, certificates...)},
	} {
		t.Run(name, func(t *testing.T) {
			s := natsserver.Start(t, "", c.server)
			conn, err := nats.Connect((&url.URL{Scheme: "nats", User: c.user, Host: s.Addr().String()}).String(), c.client...)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			sub, err := subscribeRaw(t.Context(), conn, "a")
			if err != nil {
				t.Fatal(err)
			}
			defer sub.close()
			for _, sent := range []*nats.Msg{{Reply: "b", Header: nats.Header{"K": {"v"}}, Data: bytes.Repeat([]byte("x"), 300_000)}, {}} {
				sent.Subject = "a"
				var m migrateapi.Message
				if err := conn.PublishMsg(sent); err != nil {
					t.Fatal(err)
				}
				reply, err := sub.next(&m)
				if err != nil || string(m.Subject) != "a" || string(reply) != sent.Reply || !bytes.Equal(m.Payload, sent.Data) || bytes.Contains(m.Header, []byte("K: v")) != (sent.Header != nil) {
					t.Fatalf("got %q %q %q with %d bytes: %v", m.Subject, reply, m.Header, len(m.Payload), err)
				}
			}
		})
	}
}

func FuzzDecodeState(f *testing.F) {
	f.Add([]byte{22, 2, 1, 1, 4, 4, 1, 100, 2, 2, 0, 1, 2, 3})
	f.Fuzz(func(t *testing.T, data []byte) {
		if state := decodeState(data); state != nil && len(state.Pending)+len(state.Redelivered) > len(data) {
			t.Errorf("%d bytes gave %d messages", len(data), len(state.Pending)+len(state.Redelivered))
		}
	})
}
