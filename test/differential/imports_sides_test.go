package differential

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/test/wait"
)

// tenants is a pair of sides with several accounts. Each account has a user of its own name, with
// the password p, and the sides' URLs are for the user u.
type tenants struct{ wanted, got *side }

// startTenants starts both sides with that many servers, which all include the settings.
func startTenants(t *testing.T, size int, settings string) *tenants {
	t.Helper()
	return &tenants{startReference(t, size, settings), startSubject(t, size, settings)}
}

// withOneReference returns the same Holdfast cluster beside a single nats-server.
func (ts *tenants) withOneReference(t *testing.T, settings string) *tenants {
	t.Helper()
	return &tenants{startReference(t, 1, settings), ts.got}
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
		v := &visit{session: s, addresses: s.side.addresses}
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
