package differential

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/natsserver"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// estate is a cluster whose files a test edits while it runs: of Holdfast, or of nats-server. In a NATS
// configuration, STORE stands for the directory of each server's data.
type estate struct {
	t           *testing.T
	description *servers.Cluster
	hosts       []*estateHost
}

type estateHost struct {
	*servers.Member
	clients   string
	node      *inprocess.Node // has not started if there is a reference
	reference *server.Server
}

func newEstate(t *testing.T, size int, settings string) *estate {
	members := inprocess.NewCluster(t, servers.Cluster{Name: "estate"}, size)
	e := &estate{t: t, description: members[0].Description}
	for i, n := range members {
		e.hosts = append(e.hosts, &estateHost{Member: n.Member, clients: n.Member.Address(servers.ClientPort), node: n})
		e.write(i, settings)
	}
	return e
}

// startEstate starts Holdfast. tables are added to the configuration of each node.
func startEstate(t *testing.T, size int, settings, tables string) *estate {
	return newEstate(t, size, settings).startAll(tables)
}

func (e *estate) startAll(tables string) *estate {
	for i := range e.hosts {
		e.writeTables(i, tables)
		e.start(i)
	}
	e.awaitServing()
	return e
}

// writeTables writes a node's configuration, which lists the present hosts as members.
func (e *estate) writeTables(i int, tables string) {
	e.description.Members = nil
	for _, h := range e.hosts {
		e.description.Members = append(e.description.Members, h.Member)
	}
	e.hosts[i].Tables = tables
	e.hosts[i].node.Configure()
}

// write writes the NATS configuration of a host. The file exists even if the settings are empty.
func (e *estate) write(i int, settings string) {
	h := e.hosts[i]
	h.Include = strings.ReplaceAll(settings, "STORE", h.Store) + "\n"
	h.node.Configure()
}

func (e *estate) start(i int) { e.hosts[i].node.Start() }

func (e *estate) stop(i int) { e.hosts[i].node.Shutdown() }

func (e *estate) awaitServing() {
	e.t.Helper()
	var members inprocess.Cluster
	for _, h := range e.hosts {
		members = append(members, h.node)
	}
	members.AwaitWhole()
}

// startReferenceEstate starts nats-server.
func startReferenceEstate(t *testing.T, size int, settings string) *estate {
	e := newEstate(t, size, settings)
	for _, h := range e.hosts {
		h.Include += fmt.Sprintf("jetstream { store_dir: %q }", h.Store) // a reload must find it in the file
	}
	for i, s := range natsserver.StartCluster(t, e.description) {
		e.hosts[i].reference = s
	}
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

// reloadWithLoss is reload for settings that take JetStream from an account with messages.
func (e *estate) reloadWithLoss(settings string, nodes ...int) {
	e.t.Helper()
	for _, i := range nodes {
		e.write(i, settings)
		e.must(e.hosts[i].node.AllowLoss())
		e.must(e.hosts[i].node.Reload())
	}
}

// roles returns the leader of three nodes, and the two others.
func (e *estate) roles() (leader, first, second int) {
	name := e.hosts[0].node.Status().Leader
	leader = slices.IndexFunc(e.hosts, func(h *estateHost) bool { return h.Name == name })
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
	nc, err := nats.Connect(e.hosts[i].clients, append(options, nats.IgnoreDiscoveredServers(), nats.NoReconnect(), nats.Timeout(servers.Timeout), quiet)...)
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
