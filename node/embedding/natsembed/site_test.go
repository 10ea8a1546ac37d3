package natsembed

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/node/config"
	"holdfast/node/nats/bus"
	"holdfast/test/servers"
	"holdfast/test/wait"
)

// waitLimit bounds every wait of a test; nothing is expected to take that long.
const waitLimit = servers.Timeout

func TestMain(m *testing.M) { os.Exit(servers.RunTests(m)) }

// site is a cluster of embedded servers with their links, and what arrived over the links. The
// test's goroutine owns the links.
type site struct {
	t       *testing.T
	servers []*Server

	mu       sync.Mutex
	arrivals []arrival
	// plainArrivals counts the messages of the other subscriptions.
	plainArrivals int
}

// arrival is a message of a local subscription.
type arrival struct {
	member                                   int
	account, subject, reply, payload, header string
}

func writeConf(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "nats.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// startSite starts one member for each included configuration.
func startSite(t *testing.T, includes ...string) *site {
	t.Helper()
	return startSiteWith(t, Options{Logger: slog.New(slog.DiscardHandler)}, includes...)
}

// startSiteWith completes the options for each member.
func startSiteWith(t *testing.T, opts Options, includes ...string) *site {
	t.Helper()
	s := &site{t: t}
	var members []config.Member
	for i := range includes {
		members = append(members, config.Member{Name: fmt.Sprint("n", i), Routes: servers.Address(t)})
	}
	for i, include := range includes {
		cfg := &config.Config{Name: members[i].Name}
		cfg.Cluster.Name, cfg.Cluster.Members = "site", members
		cfg.NATS.Listen, cfg.NATS.Routes, cfg.NATS.Include = "127.0.0.1:0", members[i].Routes, writeConf(t, include)
		var links *Links
		opts.OnLoop = func(func()) error { return bus.ErrClosed }
		opts.Deliver = func(index int, chunk *bus.Chunk) {
			s.mu.Lock()
			defer s.mu.Unlock()
			for _, m := range chunk.Messages {
				if chunk.Local {
					s.arrivals = append(s.arrivals, arrival{i, links.places[index].name, string(m.Subject), string(m.Reply), string(m.Payload), string(m.Header)})
				} else {
					s.plainArrivals++
				}
			}
			links.NoteFence(index, chunk.Fence)
			chunk.Release()
		}
		links, err := OpenLinks(cfg, opts)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(links.Close)
		srv, err := Start(links)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(srv.Shutdown)
		s.servers = append(s.servers, srv)
	}
	for _, srv := range s.servers {
		if err := srv.Attach(); err != nil {
			t.Fatal(err)
		}
		s.await("routes", func() bool { return srv.nats.NumRemotes() == len(includes)-1 })
	}
	return s
}

func (s *site) await(what string, reached func() bool) {
	s.t.Helper()
	wait.Until(s.t, waitLimit, what, reached)
}

// link returns a member's link to an account.
func (s *site) link(member int, account string) *bus.Link {
	links := s.servers[member].links
	for _, a := range links.list {
		if a.name == account {
			return a.Link
		}
	}
	panic("no link to account " + account)
}

// subscribe makes a local subscription on every member.
func (s *site) subscribe(account, subject, queue string) {
	for member := range s.servers {
		s.link(member, account).SubscribeLocal(subject, queue)
	}
	s.fence()
}

// fence waits until every server has acted on its links' output and has handed over its own.
func (s *site) fence() {
	s.t.Helper()
	for _, srv := range s.servers {
		fences := srv.links.Fence()
		s.await("a fence", func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return srv.links.Passed(fences)
		})
	}
}

func (s *site) connect(srv *server.Server, options ...nats.Option) *nats.Conn {
	s.t.Helper()
	nc, err := nats.Connect(srv.ClientURL(), options...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(nc.Close)
	return nc
}

// reach publishes to a subject until a message arrives at a member, and then forgets the arrivals.
func (s *site) reach(nc *nats.Conn, subject string, member int) {
	s.t.Helper()
	s.await("interest in "+subject, func() bool {
		if err := nc.Publish(subject, []byte("probe")); err != nil {
			s.t.Fatal(err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, a := range s.arrivals {
			if member < 0 || a.member == member {
				s.arrivals = nil
				return true
			}
		}
		return false
	})
}

// sent is how many messages expect publishes.
const sent = 200

// place is where messages must arrive. Member -1 is any member, but the same for all messages.
type place struct {
	member           int
	account, subject string
}

// expect publishes numbered messages to a subject. They must arrive in order at each of the places,
// once, and nowhere else.
func (s *site) expect(nc *nats.Conn, subject string, places ...place) {
	s.t.Helper()
	for i := range sent {
		if err := nc.Publish(subject, []byte(strconv.Itoa(i))); err != nil {
			s.t.Fatal(err)
		}
	}
	if err := nc.Flush(); err != nil {
		s.t.Fatal(err)
	}
	counts, total := map[place]int{}, 0
	count := func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, a := range s.arrivals {
			at := place{a.member, a.account, a.subject}
			if a.payload == "probe" {
				continue
			}
			if a.payload != strconv.Itoa(counts[at]) {
				s.t.Fatalf("%s: message %s arrived at %v after %d others; so far: %v", subject, a.payload, at, counts[at], counts)
			}
			counts[at]++
			total++
		}
		s.arrivals = nil
	}
	s.await("the messages to "+subject, func() bool { count(); return total >= sent*len(places) })
	s.fence()
	count()
	for _, want := range places {
		found := false
		for at, n := range counts {
			found = found || n == sent && (at == want || want == place{-1, at.account, at.subject})
		}
		if !found || len(counts) != len(places) {
			s.t.Fatalf("%s: arrived %v, want %d at each of %v", subject, counts, sent, places)
		}
	}
}
