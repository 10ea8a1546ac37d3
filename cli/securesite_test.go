package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/cli/internal/site"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/wait"
)

// generous bounds waits for what must happen. No test waits for it to pass.
const generous = servers.Timeout

// secureSite is a directory of init --secure, whose members run in this process.
type secureSite struct {
	t     *testing.T
	dir   string
	nodes inprocess.Cluster
	logs  []*servers.Log // of all starts
}

func newSecureSite(t *testing.T, members int, flags ...string) *secureSite {
	t.Helper()
	s := &secureSite{t: t, dir: t.TempDir()}
	line := "init --secure --dir " + s.dir + " " + strings.Join(flags, " ")
	var monitors []string
	for i := 1; i <= members; i++ {
		mesh := netip.MustParseAddrPort(sure(servers.FreeAddress()))
		line += fmt.Sprintf(" n%d=%s", i, mesh)
		monitors = append(monitors, fmt.Sprint("127.0.0.1:", int(mesh.Port())-config.DefaultMeshPort+site.MonitorPort))
	}
	expect(t, line, 0)
	for i, monitor := range monitors { // the only port that is not on the member's own loopback address
		s.replace(s.config(i+1), monitor, sure(servers.FreeAddress()))
	}
	return s
}

func (s *secureSite) config(member int) string {
	return filepath.Join(s.dir, fmt.Sprint("n", member), site.ConfigFile)
}

func (s *secureSite) shared() string { return filepath.Join(s.dir, site.SharedFile) }

func (s *secureSite) replace(file, old, replacement string) {
	s.t.Helper()
	text := string(sure(os.ReadFile(file)))
	if !strings.Contains(text, old) {
		s.t.Fatalf("%s lacks %q", file, old)
	}
	writeFile(s.t, file, strings.Replace(text, old, replacement, 1))
}

func (s *secureSite) append(file, text string) {
	writeFile(s.t, file, string(sure(os.ReadFile(file)))+text)
}

func (s *secureSite) addUser(arguments string) {
	s.t.Helper()
	expect(s.t, "user add --dir "+s.dir+" "+arguments, 0)
}

// start runs all members, and waits until they serve and have the given streams.
func (s *secureSite) start(streams ...string) {
	s.t.Helper()
	members := sure(site.Open(s.dir)).Members
	for _, m := range members {
		n := inprocess.StartFile(s.t, m.ConfigFile())
		s.nodes, s.logs = append(s.nodes, n), append(s.logs, n.Log)
	}
	for _, m := range members {
		expect(s.t, "health --wait 1m -c "+m.ConfigFile(), 0, "ok")
	}
	admin := s.connect("admin")
	for _, name := range streams {
		stream, consumer, _ := strings.Cut(name, "/")
		wait.For(s.t, generous, name+" exists", func() (err error) {
			if consumer == "" {
				_, err = admin.js.Stream(s.t.Context(), stream)
			} else {
				_, err = admin.legacy.ConsumerInfo(stream, consumer)
			}
			return err
		})
	}
}

func (s *secureSite) reload() {
	s.t.Helper()
	for _, n := range s.nodes {
		if err := n.Reload(); err != nil {
			s.t.Fatal(err)
		}
	}
}

// clientURLs returns the address for clients of each member.
func (s *secureSite) clientURLs() (urls []string) {
	for _, m := range sure(site.Open(s.dir)).Members {
		urls = append(urls, "tls://"+sure(config.Load(m.ConfigFile(), config.Overrides{})).NATS.Listen)
	}
	return urls
}

// dial connects with nothing but a user's context.
func (s *secureSite) dial(user string, options ...nats.Option) (*nats.Conn, error) {
	return s.dialAt("", user, options...)
}

// dialAt is dial for one member's URL, or for those of the context if url is "".
func (s *secureSite) dialAt(url, user string, options ...nats.Option) (*nats.Conn, error) {
	var c map[string]string
	if err := json.Unmarshal(sure(os.ReadFile(filepath.Join(s.dir, site.ClientsDir, user+".json"))), &c); err != nil {
		return nil, err
	}
	nc, err := nats.Connect(cmp.Or(url, c["url"]), append([]nats.Option{
		nats.RootCAs(c["ca"]), nats.UserInfo(c["user"], c["password"]), nats.CustomInboxPrefix(c["inbox_prefix"]), nats.Timeout(generous),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}),
	}, options...)...)
	s.t.Cleanup(nc.Close)
	return nc, err
}

// client is a connection with both JetStream packages.
type client struct {
	*nats.Conn
	js     jetstream.JetStream
	legacy nats.JetStreamContext
}

func (s *secureSite) connect(user string, options ...nats.Option) client {
	return s.connectAt("", user, options...)
}

func (s *secureSite) connectAt(url, user string, options ...nats.Option) client {
	nc := sure(s.dialAt(url, user, options...))
	return client{nc, sure(jetstream.New(nc, jetstream.WithDefaultTimeout(generous))), sure(nc.JetStream(nats.MaxWait(generous)))}
}

// refusal returns the server's complaint about a subject, or nil. The server sends it before its response to the flush.
func (c client) refusal(subject string, sent error) error {
	err := errors.Join(sent, c.FlushTimeout(generous), c.LastError())
	if errors.Is(err, nats.ErrPermissionViolation) && strings.Contains(err.Error(), strconv.Quote(subject)) {
		return err
	}
	return nil
}

func (c client) mayNotPublish(t *testing.T, subjects ...string) {
	t.Helper()
	for _, subject := range subjects {
		if c.refusal(subject, c.PublishRequest(subject, c.NewInbox(), nil)) == nil {
			t.Errorf("%s may publish to %s", c.Opts.User, subject)
		}
	}
}

func (c client) mayNotSubscribe(t *testing.T, subjects ...string) {
	t.Helper()
	for _, subject := range subjects {
		_, err := c.SubscribeSync(subject)
		if c.refusal(subject, err) == nil {
			t.Errorf("%s may subscribe to %s", c.Opts.User, subject)
		}
	}
}

// hadNoRefusal fails if a client has silently tried something that it may not do, such as a cleanup.
func (c client) hadNoRefusal(t *testing.T) {
	t.Helper()
	if err := errors.Join(c.FlushTimeout(generous), c.LastError()); err != nil {
		t.Errorf("%s: %v", c.Opts.User, err)
	}
}

func (c client) store(subject, data string) uint64 {
	return sure(c.js.Publish(context.Background(), subject, []byte(data))).Sequence
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
