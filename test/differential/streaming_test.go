package differential

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/stan.go"

	"holdfast/node"
	"holdfast/node/config"
	"holdfast/node/offline"
	"holdfast/test/servers"
	"holdfast/test/tier"
)

// The tests in this file are about Holdfast alone, because nats-server has no NATS Streaming.

func (e *estate) connectStreaming(nc *nats.Conn, id string) stan.Conn {
	e.t.Helper()
	sc, err := stan.Connect("test-cluster", id, stan.NatsConn(nc), stan.ConnectWait(answerLimit), stan.PubAckWait(answerLimit))
	e.must(err)
	return sc
}

func (e *estate) dial(host int, options ...nats.Option) *nats.Conn {
	e.t.Helper()
	nc, err := nats.Connect(e.hosts[host].clients, options...)
	e.must(err)
	e.t.Cleanup(nc.Close)
	return nc
}

// storedIn returns the payloads of a stream's messages.
func (e *estate) storedIn(nc *nats.Conn, stream string) (payloads []string) {
	e.t.Helper()
	js, err := nc.JetStream()
	e.must(err)
	for seq := uint64(1); ; seq++ {
		m, err := js.GetMsg(stream, seq)
		if errors.Is(err, nats.ErrMsgNotFound) || errors.Is(err, nats.ErrStreamNotFound) {
			return payloads
		}
		e.must(err)
		payloads = append(payloads, m.Subject+" "+string(m.Data))
	}
}

func TestImportingDurablesNeedsThePermissionToMigrate(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	e := startEstate(t, nodes, `authorization { users [
  {user: app, password: p, permissions {publish: ["_STAN.>", "_INBOX.>"]}}
  {user: admin, password: p, permissions {publish: "$JS.API.STREAM.MIGRATE.>"}}
]}`, "[stan]\n")
	const importing, list = "$JS.API.STREAM.MIGRATE.CHANNEL.", `{"channel":"orders","list":true}`
	denied := make(chan error, 1)
	app := e.dial(0, nats.UserInfo("app", "p"), nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { denied <- err }))
	_, err := e.connectStreaming(app, "worker").Subscribe("orders", func(*stan.Msg) {}, stan.DurableName("private"))
	e.must(err)

	if m, err := app.Request("_STAN.import.test-cluster", []byte(list), answerLimit); !errors.Is(err, nats.ErrNoResponders) {
		t.Fatalf("a user of NATS Streaming lists durables: %+v, %v", m, err)
	}
	e.must(app.PublishRequest(importing+"test-cluster", nats.NewInbox(), []byte(list)))
	select {
	case err := <-denied:
		if !errors.Is(err, nats.ErrPermissionViolation) {
			t.Errorf("got %v, want a permission violation", err)
		}
	case <-time.After(answerLimit):
		t.Error("the request of a user of NATS Streaming is not denied")
	}
	for i := range e.hosts {
		admin := e.dial(i, nats.UserInfo("admin", "p"))
		for id, want := range map[string]string{"test-cluster": `"durable_name":"private"`, "other": "no NATS Streaming"} {
			m, err := admin.Request(importing+id, []byte(list), answerLimit)
			if e.must(err); !strings.Contains(string(m.Data), want) {
				t.Errorf("cluster ID %s at node %d: %s, want %s", id, i, m.Data, want)
			}
		}
	}
}

func TestPrivateChannelsStoreNoPlainMessages(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	e := startEstate(t, 1, "", "[stan]\n")
	// Each run publishes to the channels so far and to a new one, which takes the present setting.
	var channels []string
	for run, private := range []bool{false, true, false} {
		e.stop(0)
		e.writeTables(0, fmt.Sprintf("[stan]\nprivate_channels = %t\n", private))
		e.start(0)
		e.awaitServing()
		nc := e.dial(0, nats.NoReconnect())
		sc := e.connectStreaming(nc, fmt.Sprint("app", run))
		channels = append(channels, fmt.Sprint("c", run))
		for _, channel := range channels {
			e.must(sc.Publish(channel, []byte("stan")))
			_, err := nc.Request(channel, []byte("plain"), answerLimit)
			if isPrivate := channel == "c1"; isPrivate != errors.Is(err, nats.ErrNoResponders) || !isPrivate && err != nil {
				t.Errorf("run %d, a plain request to %s: %v", run, channel, err)
			}
		}
	}
	nc := e.dial(0)
	for stream, want := range map[string]string{
		"c0": "[c0 stan c0 plain c0 stan c0 plain c0 stan c0 plain]", "c1": "[_STAN.channel.c1 stan _STAN.channel.c1 stan]", "c2": "[c2 stan c2 plain]",
	} {
		if got := fmt.Sprint(e.storedIn(nc, stream)); got != want {
			t.Errorf("stream %s has %s, want %s", stream, got, want)
		}
	}
	got := make(chan *stan.Msg, 2)
	_, err := e.connectStreaming(nc, "reader").Subscribe("c1", func(m *stan.Msg) { got <- m }, stan.StartWithLastReceived())
	e.must(err)
	select {
	case m := <-got:
		if m.Subject != "c1" || m.Sequence != 2 {
			t.Errorf("a subscriber gets %v", m)
		}
	case <-time.After(answerLimit):
		t.Error("a subscriber of a private channel gets nothing")
	}
}

// newStreamingSite returns a cluster that will dial the hub at that address.
func newStreamingSite(t *testing.T, hub, domain string, size int) *estate {
	e := newEstate(t, size, fmt.Sprintf(`jetstream { domain: %s }, leafnodes { reconnect: "50ms", remotes: [{url: "nats://%s"}] }`, domain, hub))
	e.description.Name = domain
	return e
}

// awaitSites waits until the clients of the domains "first" and "second" reach the other domain.
func (e *estate) awaitSites(atFirst, atSecond *nats.Conn) {
	e.t.Helper()
	e.await("the sites reach each other", func() error {
		_, err := atSecond.Request("$JS.first.API.INFO", nil, time.Second)
		if err == nil {
			_, err = atFirst.Request("$JS.second.API.INFO", nil, time.Second)
		}
		return err
	})
}

func TestTheSecondSiteWithAClusterIDDoesNotServeIt(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	leafs := servers.Address(t)
	startNATSStation(t, fmt.Sprintf("leafnodes { listen: %q }", leafs))
	first := newStreamingSite(t, leafs, "first", nodes).startAll("[stan]\n")
	atFirst := first.dial(0)
	publisher := first.connectStreaming(atFirst, "publisher")
	first.must(publisher.Publish("orders", []byte("1")))

	second := newStreamingSite(t, leafs, "second", 1).startAll("[stan]\n")
	atSecond := second.dial(0)
	second.awaitSites(atFirst, atSecond)
	visitor := second.connectStreaming(atSecond, "visitor")
	second.await("the second site says why it does not serve", func() error {
		if log := second.hosts[0].node.Log.String(); !strings.Contains(log, "another cluster serves the same stan.cluster_id") || !strings.Contains(log, "domain first") {
			return errors.New("its log does not")
		}
		return nil
	})
	first.must(errors.Join(publisher.Publish("orders", []byte("2")), visitor.Publish("orders", []byte("3"))))
	if got := fmt.Sprint(first.storedIn(atFirst, "orders"), second.storedIn(atSecond, "orders")); got != "[orders 1 orders 2 orders 3] []" {
		t.Errorf("the sites have stored %s", got)
	}
}

func TestOnlyOneOfTwoSitesFromOneBackupServes(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	original := startEstate(t, 1, "", "[stan]\n")
	publisher := original.connectStreaming(original.dial(0), "publisher")
	original.must(publisher.Publish("orders", []byte("1")))
	original.must(publisher.Close())
	backup := original.hosts[0].Path("backup")
	original.must(node.Backup(t.Context(), io.Discard, original.hosts[0].Address(servers.MonitorPort), backup))

	leafs := servers.Address(t)
	startNATSStation(t, fmt.Sprintf("leafnodes { listen: %q }", leafs))
	restored := func(domain string) *estate {
		e := newStreamingSite(t, leafs, domain, 1)
		e.description.Name = config.DefaultCluster // with one name, the sites also have the same queue groups
		to := offline.Destination{Directory: e.hosts[0].Store, Cluster: e.description.Name, Member: e.hosts[0].Name}
		file, err := os.Open(backup)
		e.must(err)
		defer file.Close()
		e.must(offline.Restore(t.Context(), io.Discard, file, to))
		return e.startAll("[stan]\n")
	}
	first, second := restored("first"), restored("second")
	atFirst, atSecond := first.dial(0), second.dial(0)
	second.awaitSites(atFirst, atSecond)
	visitor := second.connectStreaming(atSecond, "visitor")
	defer visitor.Close()
	second.await("one site yields", func() error {
		if n := strings.Count(first.hosts[0].node.Log.String()+second.hosts[0].node.Log.String(), "not serving NATS Streaming"); n != 1 {
			return fmt.Errorf("%d have yielded", n)
		}
		return nil
	})
}

func TestAClientCannotTakeTheClusterIDFromALoneCluster(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	e := startEstate(t, 1, "", "[stan]\n")
	nc := e.dial(0)
	publisher := e.connectStreaming(nc, "publisher")
	_, err := nc.Request("$JS.holdfast-stan.API.CLAIM.test-cluster", []byte(`{"cluster":"other","has_channels":true,"since":1}`), time.Minute)
	if !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("a claim gets %v, want no responders", err)
	}
	e.must(publisher.Publish("orders", []byte("1")))
}
