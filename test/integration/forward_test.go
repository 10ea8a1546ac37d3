package integration

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
	"holdfast/test/wait"
)

// busyClients publish synchronously, each to its own subject.
type busyClients struct {
	t       testing.TB
	stream  jetstream.Stream
	counts  []atomic.Int64 // of acknowledged publishes
	slowest atomic.Int64
	stop    atomic.Bool
	group   sync.WaitGroup
}

func newBusyClients(t testing.TB, c *client, count int) *busyClients {
	b := &busyClients{t: t, stream: c.create(jetstream.StreamConfig{Replicas: 3}), counts: make([]atomic.Int64, count)}
	t.Cleanup(func() { b.stop.Store(true); b.group.Wait() })
	return b
}

// repeat lets client i play rounds until the stop. Round n publishes that number.
func (b *busyClients) repeat(i int, round func(n int64) error) {
	b.group.Go(func() {
		for !b.stop.Load() {
			n, began := b.counts[i].Load(), time.Now()
			err := round(n)
			b.slowest.Store(max(b.slowest.Load(), int64(time.Since(began))))
			if err != nil {
				b.t.Errorf("client %d, round %d: %v", i, n, err)
				return
			}
			b.counts[i].Add(1)
		}
	})
}

// startBusyClients publishes with default options and without message IDs. Every few publishes, a client also
// writes and reads a key, and creates and deletes a consumer.
func startBusyClients(t *testing.T, c *client, connections []*nats.Conn) *busyClients {
	b := newBusyClients(t, c, len(connections))
	_, err := c.js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: c.stream})
	do(t, err)
	for i, nc := range connections {
		js := withConnection(t, nc).js
		kv, err := js.KeyValue(t.Context(), c.stream)
		do(t, err)
		var revision uint64
		b.repeat(i, func(n int64) error {
			_, err := js.Publish(context.Background(), c.subject(fmt.Sprint(i)), fmt.Append(nil, n))
			if err == nil && n%4 == 0 {
				revision, err = makeRequests(js, kv, c.stream, fmt.Sprint("client", i), revision)
			}
			return err
		})
	}
	return b
}

// makeRequests sends requests that fail if they are applied twice.
func makeRequests(js jetstream.JetStream, kv jetstream.KeyValue, stream, name string, revision uint64) (uint64, error) {
	ctx := context.Background()
	revision, err := kv.Update(ctx, name, nil, revision)
	if err != nil {
		return 0, fmt.Errorf("update: %w", err)
	}
	if entry, err := kv.Get(ctx, name); err != nil || entry.Revision() != revision {
		return 0, fmt.Errorf("get revision %d: %v, %v", revision, entry, err)
	}
	if _, err := js.CreateConsumer(ctx, stream, jetstream.ConsumerConfig{Durable: name}); err != nil {
		return 0, fmt.Errorf("create a consumer: %w", err)
	}
	return revision, js.DeleteConsumer(ctx, stream, name)
}

// progress waits until every client has had further publishes acknowledged.
func (b *busyClients) progress() {
	b.t.Helper()
	for i := range b.counts {
		for before := b.counts[i].Load(); b.counts[i].Load() < before+5 && !b.t.Failed(); {
			time.Sleep(5 * time.Millisecond) // a publish that takes too long fails
		}
	}
}

// finish stops the clients, and checks that each publish is stored once and in order.
func (b *busyClients) finish(c *client) {
	b.t.Helper()
	b.progress()
	b.stop.Store(true)
	b.group.Wait()
	b.t.Logf("the slowest round took %v", time.Duration(b.slowest.Load()))
	total := 0
	for i := range b.counts {
		total += int(b.counts[i].Load())
	}
	stream, err := c.js.Stream(b.t.Context(), b.stream.CachedInfo().Config.Name)
	do(b.t, err)
	check(b.t, "stored messages", stream.CachedInfo().State.Msgs, uint64(total))
	next := map[string]int{}
	for _, m := range c.fetch(c.consumer(stream, jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy}), total) {
		if string(m.Data()) != fmt.Sprint(next[m.Subject()]) {
			b.t.Fatalf("%s has %s in the place of %d", m.Subject(), m.Data(), next[m.Subject()])
		}
		next[m.Subject()]++
	}
}

// The clients of the other nodes get no error when the leader dies or hangs.
func TestClientsOfOtherNodesDoNotNoticeTheLeadersEnd(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := startCluster(t, 3)
	for _, freeze := range []bool{false, true} {
		leader := c.waitFormed(t)
		others := c.others(leader)
		var connections []*nats.Conn
		for i := range 8 {
			connections = append(connections, others[i%2].connect(t))
		}
		client := newClient(t, others[0])
		busy := startBusyClients(t, client, connections)
		busy.progress()
		if freeze {
			leader.pause(t)
		} else {
			leader.kill(t)
		}
		busy.finish(client)
		if freeze {
			leader.resume(t)
		} else {
			leader.start(t)
		}
	}
}

// distantClient dials connections on which everything from the server, also its close, takes a while to arrive.
type distantClient struct{ net.Conn }

func (distantClient) Dial(network, address string) (net.Conn, error) {
	conn, err := net.DialTimeout(network, address, callLimit)
	return distantClient{conn}, err
}

func (d distantClient) Read(buffer []byte) (int, error) {
	defer time.Sleep(30 * time.Millisecond)
	return d.Conn.Read(buffer)
}

// The publishers of a node that stops get the lame-duck notice, and go on at another node.
func TestPublishersOfAStoppingNodeMove(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	t.Logf("%d publishes were cut off", stopUnderPublishers(t))
}

// BenchmarkPublishersOfAStoppingNode counts the errors that publishers see. There are none while the machine keeps the round
// trips within the node's grace. TestAStoppingNodeClosesWhileItsPublishersPause checks that grace in simulated time.
func BenchmarkPublishersOfAStoppingNode(b *testing.B) {
	var cutOff int64
	for b.Loop() {
		cutOff += stopUnderPublishers(b)
	}
	b.ReportMetric(float64(cutOff)/float64(b.N), "errors/op")
}

// publishAcrossAStop repeats a publish that has missed the grace of its stopping node, as the manual asks of a slow client.
// Any error at the next node counts.
func (c *client) publishAcrossAStop(subject string, n int64, cutOff *atomic.Int64) error {
	publish := func() error {
		_, err := c.js.Publish(context.Background(), subject, fmt.Append(nil, n), jetstream.WithMsgID(fmt.Sprint(subject, "/", n)))
		return err
	}
	hasMoved := func() bool { return c.nc.Stats().Reconnects > 0 && c.nc.IsConnected() }
	wasAtNextNode := hasMoved()
	err := publish()
	isCutOff := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, jetstream.ErrNoStreamResponse)
	if wasAtNextNode || !isCutOff || !wait.Reached(readyLimit, hasMoved) {
		return err
	}
	cutOff.Add(1)
	return publish()
}

// stopUnderPublishers stops a leader and then a follower. It returns how many publishes had to be repeated.
func stopUnderPublishers(t testing.TB) int64 {
	var cutOff atomic.Int64
	c := startCluster(t, 3)
	for _, leads := range []bool{true, false} {
		stopping := c.waitFormed(t)
		if !leads {
			stopping = c.others(stopping)[0]
		}
		var notices atomic.Int64
		var connections []*nats.Conn
		for i := range 8 {
			options := []nats.Option{nats.DontRandomize(), nats.LameDuckModeHandler(func(*nats.Conn) { notices.Add(1) })}
			if i%2 == 1 {
				options = append(options, nats.SetCustomDialer(distantClient{}))
			}
			connections = append(connections, connect(t, stopping.clientURL()+","+c.others(stopping)[0].clientURL(), options...))
		}
		client := newClient(t, c.others(stopping)[0])
		busy := newBusyClients(t, client, len(connections))
		for i, nc := range connections {
			publisher := withConnection(t, nc)
			busy.repeat(i, func(n int64) error { return publisher.publishAcrossAStop(client.subject(fmt.Sprint(i)), n, &cutOff) })
		}
		busy.progress()
		if leads {
			stopping.stop(t)
		} else {
			stopping.process.told = true
			stopping.signal(t, syscall.SIGUSR2)
			stopping.waitExit(t, readyLimit)
		}
		busy.finish(client)
		check(t, "lame-duck notices", notices.Load(), 8)
		stopping.start(t)
	}
	return cutOff.Load()
}

// A node without a successor tells a waiting pull request of its shutdown before it closes the connection.
func TestAWaitingPullLearnsOfTheShutdown(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	n := startSingle(t).nodes[0]
	c := newClient(t, n)
	consumer := c.consumer(c.create(jetstream.StreamConfig{}), jetstream.ConsumerConfig{Durable: "C"})
	inbox, err := c.nc.SubscribeSync(nats.NewInbox())
	do(t, err, c.nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+c.stream+".C", inbox.Subject, nil))
	check(t, "waiting requests", c.consumerInfo(consumer).NumWaiting, 1)
	n.stop(t)
	m, err := inbox.NextMsg(callLimit)
	do(t, err)
	check(t, "status", m.Header.Get("Description"), "Server Shutdown")
}
