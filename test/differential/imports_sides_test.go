package differential

import (
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/node"
	"holdfast/test/wait"
)

// tenants is a pair of sides with several accounts. Each account has a user of its own name, with
// the password p, and the sides' URLs are for the user u.
type tenants struct {
	wanted, got *side
	addresses   map[*side][]string // for clients, one for each server
}

// startTenants starts both sides with that many servers, which all include the settings.
func startTenants(t *testing.T, size int, settings string) *tenants {
	t.Helper()
	path := settingsFile(t, settings)
	ts := &tenants{addresses: map[*side][]string{}}
	if size == 1 {
		ts.wanted, ts.got = limitedReference(t, path), limitedSubject(t, path)
		for _, one := range []*side{ts.wanted, ts.got} {
			ts.addresses[one] = []string{strings.TrimPrefix(one.url, "nats://u:p@")}
		}
		return ts
	}
	theirs, st := startReferenceTenants(t, path)
	ours, members := startSubjectTenants(t, path)
	ts.wanted, ts.got = limitedSide(t, "nats-server", theirs[0]), limitedSide(t, "holdfast", ours[0])
	ts.wanted.settler, ts.got.members = st, members
	ts.addresses[ts.wanted], ts.addresses[ts.got] = theirs, ours
	return ts
}

// withOneReference returns the same Holdfast cluster beside a single nats-server.
func (ts *tenants) withOneReference(t *testing.T, settings string) *tenants {
	t.Helper()
	one := limitedReference(t, settingsFile(t, settings))
	addresses := map[*side][]string{one: {strings.TrimPrefix(one.url, "nats://u:p@")}, ts.got: ts.addresses[ts.got]}
	return &tenants{wanted: one, got: ts.got, addresses: addresses}
}

func startReferenceTenants(t *testing.T, path string) (addresses []string, st *settler) {
	t.Helper()
	var routes []*url.URL
	for range nodes {
		routes = append(routes, &url.URL{Scheme: "nats", Host: freeAddress(t)})
	}
	var all []*server.Server
	users := map[string]string{}
	for i, route := range routes {
		opts, err := server.ProcessConfigFile(path)
		if err != nil {
			t.Fatal(err)
		}
		opts.ServerName, opts.Host, opts.Port, opts.NoSigs, opts.NoLog = fmt.Sprint("r", i), "127.0.0.1", server.RANDOM_PORT, true, true
		opts.JetStream, opts.StoreDir, opts.Cluster.Name, opts.Routes = true, t.TempDir(), "reference", routes
		if opts.Cluster.Host, opts.Cluster.Port, err = splitAddress(route.Host); err != nil {
			t.Fatal(err)
		}
		for _, user := range opts.Users {
			users[user.Username] = user.Account.Name
		}
		s, err := server.NewServer(opts)
		if err != nil {
			t.Fatal(err)
		}
		s.Start()
		t.Cleanup(func() { s.Shutdown(); s.WaitForShutdown() })
		if !s.ReadyForConnections(startLimit) {
			t.Fatal("the reference does not take connections")
		}
		all, addresses = append(all, s), append(addresses, s.Addr().String())
	}
	err := await("the JetStream cluster forms", func() error {
		for _, s := range all {
			if !s.JetStreamIsCurrent() || s.JetStreamIsLeader() && len(s.JetStreamClusterPeers()) != nodes {
				return fmt.Errorf("%s is not current", s.Name())
			}
		}
		return nil
	})
	if err == nil {
		st, err = newSettler(all, users)
	}
	if err != nil {
		t.Fatal(err)
	}
	return addresses, st
}

func startSubjectTenants(t *testing.T, path string) (addresses []string, members []*node.Node) {
	t.Helper()
	configs, err := subjectConfigs(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, cfg := range configs {
		cfg.NATS.Include = path
		n, err := node.Start(cfg, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Kill)
		members, addresses = append(members, n), append(addresses, cfg.NATS.Listen)
	}
	err = await("the Holdfast cluster forms", func() error {
		for _, n := range members {
			if s := n.Status(); !s.Serving {
				return fmt.Errorf("%s waits for %s", s.Name, s.Waiting)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return addresses, members
}

// visit is one playing of a script that has clients in several accounts.
type visit struct {
	*session
	addresses []string
	clients   []*session
}

// compare is [compare] for a script with several clients.
func (ts *tenants) compare(t *testing.T, script func(v *visit)) {
	t.Helper()
	compareOn(t, ts.wanted, ts.got, func(s *session) {
		v := &visit{session: s, addresses: ts.addresses[s.side]}
		defer func() {
			for _, client := range v.clients {
				client.clear()
				client.nc.Close()
				s.told = append(s.told, client.told...)
				if client.failure != nil {
					s.failure = client.failure
				}
			}
		}()
		script(v)
	})
}

// client connects a user to the server with that index, or to the only one.
func (v *visit) client(user string, index int) *session {
	nc, err := nats.Connect("nats://"+v.addresses[index%len(v.addresses)], nats.UserInfo(user, "p"))
	if err != nil {
		v.fail("connect as %s: %v", user, err)
	}
	client := &session{side: v.side, nc: nc, name: v.name, made: map[string]bool{}}
	v.clients = append(v.clients, client)
	return client
}

// mustAsk sends a request to the API that has to succeed, and writes nothing down.
func (s *session) mustAsk(subject string, body any) *answer {
	a := s.request("$JS.API."+subject, s.encode(body), nil)
	if a.err != nil || a.text("error") != "" {
		s.fail("%s: %v %s", subject, a.err, a.body)
	}
	return a
}

// store creates a stream that is kept in memory.
func (s *session) store(name string, subjects []string, changes ...object) {
	s.mustAsk("STREAM.CREATE."+name, s.stream(append([]object{{"name": name, "subjects": subjects, "num_replicas": 1, "storage": "memory"}}, changes...)...))
}

// holds waits until a stream has that many messages, and writes down how many it has of each subject.
func (s *session) holds(name string, count int) {
	info := func() *answer { return s.mustAsk("STREAM.INFO."+name, object{"subjects_filter": ">"}) }
	if !wait.Reached(untilLimit, func() bool { return info().text("state.messages") == fmt.Sprint(count) }) {
		s.fail("stream %s has %s, want %d messages", name, info().text("state.subjects"), count)
	}
	s.settle(func(st *settler) error { return st.awaitConsumers(name) })
	s.note("subjects of "+name, info().text("state.subjects"))
}
