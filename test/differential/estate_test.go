package differential

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/node"
	"holdfast/node/config"
)

// estate is a cluster whose files a test edits while it runs: of Holdfast, or of nats-server. In a NATS
// configuration, STORE stands for the directory of each server's data.
type estate struct {
	t     *testing.T
	name  string // of a Holdfast cluster
	hosts []*estateHost
}

type estateHost struct {
	name, directory                string
	clients, routes, mesh, monitor string
	node                           *node.Node     // or
	reference                      *server.Server //

	mu  sync.Mutex
	log bytes.Buffer
}

func (h *estateHost) Write(line []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.log.Write(line)
}

func (h *estateHost) logged() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.log.String()
}

func (h *estateHost) path(name string) string { return filepath.Join(h.directory, name) }

func newEstate(t *testing.T, size int, settings string) *estate {
	e := &estate{t: t, name: "estate"}
	for i := range size {
		e.hosts = append(e.hosts, &estateHost{
			name: fmt.Sprint("n", i), directory: t.TempDir(), clients: freeAddress(t), routes: freeAddress(t), mesh: freeAddress(t), monitor: freeAddress(t),
		})
		e.write(i, settings)
	}
	return e
}

// startEstate starts Holdfast. tables are added to the configuration of each node.
func startEstate(t *testing.T, size int, settings, tables string) *estate {
	return newEstate(t, size, settings).startAll(tables)
}

func (e *estate) startAll(tables string) *estate {
	t := e.t
	t.Cleanup(func() {
		for _, h := range e.hosts {
			if h.node != nil {
				h.node.Kill()
			}
			if t.Failed() {
				t.Logf("log of %s:\n%s", h.name, h.logged())
			}
		}
	})
	for i := range e.hosts {
		e.writeTables(i, tables)
		e.start(i)
	}
	e.awaitServing()
	return e
}

func (e *estate) writeTables(i int, tables string) {
	h := e.hosts[i]
	text := fmt.Sprintf("name = %q\nstore = %q\n[monitor]\nlisten = %q\n[nats]\nlisten = %q\nroutes = %q\ninclude = %q\n[cluster]\nname = %q\n",
		h.name, h.path("store"), h.monitor, h.clients, h.routes, h.path("nats.conf"), e.name)
	for _, m := range e.hosts {
		text += fmt.Sprintf("[[cluster.member]]\nname = %q\nmesh = %q\nroutes = %q\n", m.name, m.mesh, m.routes)
	}
	e.must(os.WriteFile(h.path("holdfast.toml"), []byte(text+tables), 0o600))
}

func (e *estate) write(i int, settings string) {
	h := e.hosts[i]
	e.must(os.WriteFile(h.path("nats.conf"), []byte(strings.ReplaceAll(settings, "STORE", h.path("store"))), 0o600))
}

func (e *estate) start(i int) {
	h := e.hosts[i]
	cfg, err := config.Load(h.path("holdfast.toml"), config.Overrides{}, node.Check)
	e.must(err)
	h.node, err = node.Start(cfg, slog.New(slog.NewTextHandler(h, nil)))
	e.must(err)
}

func (e *estate) stop(i int) {
	e.must(e.hosts[i].node.Stop(context.Background()))
	e.hosts[i].node = nil
}

func (e *estate) awaitServing() {
	e.t.Helper()
	e.await("all nodes serve", func() error {
		for _, h := range e.hosts {
			if s := h.node.Status(); !s.Serving || slices.ContainsFunc(s.Members, func(m node.MemberStatus) bool { return m.State != "voter" }) {
				return fmt.Errorf("%s: %+v", h.name, s)
			}
		}
		return nil
	})
}

// startReferenceEstate starts nats-server.
func startReferenceEstate(t *testing.T, size int, settings string) *estate {
	e := newEstate(t, size, settings)
	var routes []string
	for _, h := range e.hosts {
		routes = append(routes, fmt.Sprintf("%q", "nats://"+h.routes))
	}
	for i, h := range e.hosts {
		own := fmt.Sprintf("\nserver_name: %s\nlisten: %q\njetstream { store_dir: %q }\n", h.name, h.clients, h.path("store"))
		if size > 1 {
			own += fmt.Sprintf("cluster { name: estate, listen: %q, routes: [%s] }\n", h.routes, strings.Join(routes, ", "))
		}
		e.write(i, settings+own)
		opts, err := server.ProcessConfigFile(h.path("nats.conf"))
		e.must(err)
		opts.NoLog, opts.NoSigs = true, true
		h.reference, err = server.NewServer(opts)
		e.must(err)
		h.reference.Start()
		t.Cleanup(func() { h.reference.Shutdown(); h.reference.WaitForShutdown() })
	}
	e.await("the reference serves", func() error {
		for _, h := range e.hosts {
			if s := h.reference; !s.ReadyForConnections(startLimit) || !s.JetStreamIsCurrent() || size > 1 && s.JetStreamIsLeader() && len(s.JetStreamClusterPeers()) != size {
				return errors.New(h.name + " is not current")
			}
		}
		return nil
	})
	return e
}

// reload gives these nodes a new NATS configuration, one after the other.
func (e *estate) reload(settings string, nodes ...int) {
	e.t.Helper()
	for _, i := range nodes {
		e.write(i, settings)
		e.must(e.hosts[i].node.Reload())
	}
}

// roles returns the leader of three nodes, and the two others.
func (e *estate) roles() (leader, first, second int) {
	name := e.hosts[0].node.Status().Leader
	leader = slices.IndexFunc(e.hosts, func(h *estateHost) bool { return h.name == name })
	return leader, (leader + 1) % 3, (leader + 2) % 3
}

func (e *estate) must(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

func (e *estate) await(what string, probe func() error) {
	e.t.Helper()
	e.must(await(what, probe))
}

// guest is a client that does not reconnect, so that a test notices when it is dropped.
type guest struct {
	*nats.Conn
	js nats.JetStreamContext
}

func (e *estate) tryConnect(i int, options ...nats.Option) (*guest, error) {
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	// A client that is refused would otherwise try the other servers that this one has named.
	nc, err := nats.Connect(e.hosts[i].clients, append(options, nats.IgnoreDiscoveredServers(), nats.NoReconnect(), nats.Timeout(startLimit), quiet)...)
	if err != nil {
		return nil, err
	}
	e.t.Cleanup(nc.Close)
	js, err := nc.JetStream(nats.MaxWait(10 * time.Second))
	return &guest{nc, js}, err
}

func (e *estate) connect(i int, options ...nats.Option) *guest {
	e.t.Helper()
	g, err := e.tryConnect(i, options...)
	e.must(err)
	return g
}

func (e *estate) awaitDropped(g *guest) {
	e.t.Helper()
	e.await("the client is dropped", func() error {
		if !g.IsClosed() {
			return errors.New("it is connected")
		}
		return nil
	})
}

// create makes a stream whose subjects begin with its name.
func (g *guest) create(name string, replicas int) error {
	_, err := g.js.AddStream(&nats.StreamConfig{Name: name, Subjects: []string{name + ".>"}, Replicas: replicas})
	return err
}

// put publishes once, without the client's retries.
func (g *guest) put(subject string) error {
	_, err := g.js.Publish(subject, []byte("x"), nats.RetryAttempts(0))
	return err
}

// reads has a new consumer deliver all messages of a stream, which takes the routes between the servers.
func (g *guest) reads(stream string, want int) error {
	info, err := g.js.StreamInfo(stream)
	if err != nil {
		return err
	}
	if info.State.Msgs != uint64(want) {
		return fmt.Errorf("stream %s has %d messages, want %d", stream, info.State.Msgs, want)
	}
	sub, err := g.js.SubscribeSync("", nats.BindStream(stream), nats.AckNone())
	if err != nil {
		return err
	}
	defer sub.Unsubscribe()
	for got := range want {
		if _, err := sub.NextMsg(10 * time.Second); err != nil {
			consumer, infoErr := sub.ConsumerInfo()
			return errors.Join(fmt.Errorf("%d of %d messages of %s arrived: %w; the consumer is %+v", got, want, stream, err, consumer), infoErr)
		}
	}
	return nil
}

// keepPublishing publishes until the returned function is called, which returns the count. No publish may fail.
func (e *estate) keepPublishing(g *guest, subject string) (stop func() int) {
	stopped, count := make(chan struct{}), 0
	var done sync.WaitGroup
	done.Go(func() {
		for ; ; count++ {
			select {
			case <-stopped:
				return
			case <-time.After(200 * time.Microsecond):
			}
			if err := g.put(subject); err != nil {
				e.t.Errorf("publish %d to %s: %v", count, subject, err)
				return
			}
		}
	})
	stop = sync.OnceValue(func() int { close(stopped); done.Wait(); return count })
	e.t.Cleanup(func() { stop() })
	return stop
}

// errorCode returns JetStream's number of an error, or 0.
func errorCode(err error) nats.ErrorCode {
	if refusal, is := errors.AsType[nats.JetStreamError](err); is && refusal.APIError() != nil {
		return refusal.APIError().ErrorCode
	}
	return 0
}
