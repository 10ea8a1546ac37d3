package natsprivate

import (
	"reflect"
	"slices"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

func TestAClientIsDescribedAsConnzReportsIt(t *testing.T) {
	for name, c := range map[string]struct {
		opts  server.Options
		login nats.Option
	}{
		"anonymous": {login: nats.NoReconnect()},
		"user":      {opts: server.Options{Username: "app", Password: "secret"}, login: nats.UserInfo("app", "secret")},
		"token":     {opts: server.Options{Authorization: "secret"}, login: nats.Token("secret")},
	} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			s := startGuarded(t, c.opts).server
			nc, err := nats.Connect(s.ClientURL(), c.login, nats.Name("worker"))
			check(err)
			defer nc.Close()
			_, err = nc.SubscribeSync("echo")
			check(err)
			check(nc.Publish("echo", []byte("heard")))
			check(nc.Publish("other", []byte("not heard")))
			check(nc.Flush())
			check(nc.Flush()) // the server counts a read only after it has responded to it
			report, err := s.Connz(&server.ConnzOptions{Username: true})
			check(err)
			r := report.Conns[0]
			want := []server.ConnInfo{{
				Cid: r.Cid, IP: r.IP, Port: r.Port, Start: r.Start, Name: r.Name, Lang: r.Lang, Version: r.Version, AuthorizedUser: r.AuthorizedUser,
				InMsgs: r.InMsgs, InBytes: r.InBytes, OutMsgs: r.OutMsgs, OutBytes: r.OutBytes, Account: server.DEFAULT_GLOBAL_ACCOUNT,
			}}
			if got := slices.Collect(DescribeClients(s)); !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, want %+v", got, want)
			}
		})
	}
}
