package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/stan.go"

	"holdfast/test/tier"
)

// startStreaming starts a cluster on RAM disks with a [stan] table that has these lines.
func startStreaming(t *testing.T, size int, lines string) *cluster {
	requireHoldfast(t)
	c := newRAMDiskCluster(t, size)
	c.stan = "\n[stan]\ncluster_id = \"test\"\n" + lines
	for _, n := range c.nodes {
		n.configure(t, c)
		n.start(t)
	}
	c.waitReady(t)
	return c
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connectStreaming(t *testing.T, nc *nats.Conn, id string) stan.Conn {
	t.Helper()
	sc, err := stan.Connect("test", id, stan.NatsConn(nc), stan.ConnectWait(callLimit), stan.PubAckWait(2*time.Second), stan.Pings(1, 600),
		stan.SetConnectionLostHandler(func(_ stan.Conn, err error) { t.Errorf("%s lost its connection: %v", id, err) }))
	must(t, err)
	t.Cleanup(func() {
		nc.Close()
		sc.Close()
	})
	return sc
}

// streamingPage decodes a page below /streaming/, and returns the HTTP status.
func (n *node) streamingPage(t *testing.T, page string, into any) int {
	t.Helper()
	code, body, err := get(n.monitorURL("/streaming/" + page))
	must(t, err)
	if code == http.StatusOK {
		must(t, json.Unmarshal([]byte(body), into))
	}
	return code
}

func TestAChannelIsAStream(t *testing.T) {
	t.Parallel()
	n := startStreaming(t, 1, "").nodes[0]
	nc := n.connect(t)
	sc := connectStreaming(t, nc, "app")
	js, err := nc.JetStream()
	must(t, err)
	got := make(chan string, 10)
	_, err = sc.QueueSubscribe("orders.new", "q", func(m *stan.Msg) { got <- fmt.Sprint(m.Sequence, " ", string(m.Data)) }, stan.DurableName("d"), stan.SetManualAckMode())
	must(t, err)
	next := func(want string) {
		t.Helper()
		select {
		case text := <-got:
			check(t, "delivery", text, want)
		case <-time.After(callLimit):
			t.Fatalf("%q is not delivered", want)
		}
	}

	must(t, sc.Publish("orders.new", []byte("by stan")))
	_, err = js.Publish("orders.new", []byte("by jetstream"))
	must(t, err)
	next("1 by stan")
	next("2 by jetstream")
	reader, err := js.SubscribeSync("orders.new", nats.BindStream("orders_new"))
	must(t, err)
	m, err := reader.NextMsg(callLimit)
	must(t, err)
	check(t, "what a JetStream consumer reads", string(m.Data), "by stan")

	for page, wanted := range map[string][]string{
		"serverz":                             {`"state":"STANDALONE"`, `"clients":1`, `"total_msgs":2`, `"in_msgs":1`, `"out_msgs":2`},
		"storez":                              {`"max_channels":100`, `"max_subscriptions":1000`},
		"clientsz?subs=1":                     {`"id":"app"`, `"orders.new":[`, `"total":1`},
		"channelsz":                           {`"names":["orders.new"]`, `"limit":1024`},
		"channelsz?offset=1":                  {`"count":0`, `"total":1`},
		"channelsz?channel=orders.new&subs=1": {`"last_seq":2`, `"queue_name":"d:q"`, `"last_sent":2`, `"pending_count":2`},
	} {
		var body any
		check(t, page, n.streamingPage(t, page, &body), http.StatusOK)
		compact, _ := json.Marshal(body)
		for _, want := range wanted {
			if !strings.Contains(string(compact), want) {
				t.Errorf("%s lacks %s: %s", page, want, compact)
			}
		}
	}
	check(t, "an unknown client", n.streamingPage(t, "clientsz?client=x", nil), http.StatusNotFound)

	must(t, js.DeleteStream("orders_new"))
	_, err = js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	must(t, err)
	for _, subject := range []string{"orders.other", "orders.new"} {
		_, err = js.Publish(subject, []byte("in a shared stream"))
		must(t, err)
	}
	next("2 in a shared stream")
}

// TestStreamingSurvivesARollingWipe is the story of nats-streaming-server's issue 1283: three nodes on
// RAM disks lose their stores in turn, the leader last, while channels expire and come back. Then all
// nodes restart. No client connects or subscribes again.
func TestStreamingSurvivesARollingWipe(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := startStreaming(t, 3, "[stan.channels.brief]\nmax_inactivity = \"100ms\"\n")
	var acknowledged, delivered sync.Map
	var published, rebirths atomic.Int64
	var load sync.WaitGroup
	stop := make(chan struct{})
	end := sync.OnceFunc(func() { close(stop); load.Wait() })
	defer end()
	repeat := func(pause time.Duration, work func(i int)) {
		load.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				case <-time.After(pause):
					work(i)
				}
			}
		})
	}
	var first stan.Conn
	for i, n := range c.nodes {
		sc := connectStreaming(t, connectAll(t, append([]*node{n}, c.others(n)...)...), n.name)
		_, err := sc.QueueSubscribe("kept", "workers", func(m *stan.Msg) { delivered.Store(string(m.Data), true) }, stan.DurableName("d"), stan.AckWait(time.Second))
		must(t, err)
		repeat(2*time.Millisecond, func(i int) {
			if text := fmt.Sprint(n.name, "-", i); sc.Publish("kept", []byte(text)) == nil {
				acknowledged.Store(text, true)
				published.Add(1)
			}
		})
		if i == 0 {
			first = sc
		}
	}
	js, err := connectAll(t, c.nodes...).JetStream(nats.MaxWait(time.Second))
	must(t, err)
	repeat(50*time.Millisecond, func(int) {
		if _, err := js.StreamInfo("brief"); errors.Is(err, nats.ErrStreamNotFound) && first.Publish("brief", nil) == nil {
			rebirths.Add(1)
		}
	})
	progress := func() {
		t.Helper()
		messages, channels := published.Load()+100, rebirths.Load()+2
		eventually(t, readyLimit, "the load does not go on", func() error {
			if published.Load() < messages || rebirths.Load() < channels {
				return fmt.Errorf("%d of %d messages, %d of %d channels", published.Load(), messages, rebirths.Load(), channels)
			}
			return nil
		})
	}

	progress()
	leader := c.waitReady(t)
	for _, n := range append(c.others(leader), leader) {
		n.kill(t)
		n.wipe(t)
		n.start(t)
		c.waitFormed(t)
		progress()
	}
	for _, n := range c.nodes {
		n.kill(t)
	}
	for _, n := range c.nodes {
		n.start(t)
	}
	c.waitReady(t)
	progress()
	end()

	var stored sync.Map
	_, err = first.Subscribe("kept", func(m *stan.Msg) {
		if seq, seen := stored.LoadOrStore(string(m.Data), m.Sequence); seen && seq != m.Sequence {
			t.Errorf("%s is stored as %d and as %d", m.Data, seq, m.Sequence)
		}
	}, stan.DeliverAllAvailable())
	must(t, err)
	eventually(t, readyLimit, "an acknowledged message is missing", func() error {
		for text := range acknowledged.Range {
			_, isStored := stored.Load(text)
			if _, isDelivered := delivered.Load(text); !isStored || !isDelivered {
				return fmt.Errorf("%s: stored %v, delivered to the group %v", text, isStored, isDelivered)
			}
		}
		return nil
	})
	for _, n := range c.nodes {
		var page struct{ Clients int }
		n.streamingPage(t, "serverz", &page)
		check(t, "clients that "+n.name+" knows", page.Clients, 3)
	}
}

// TestStreamingRequestsOutliveTheLeader kills the leader while a follower's client has publishes in
// flight. Each gets one PubAck without an error, and is stored once and in order.
func TestStreamingRequestsOutliveTheLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const count = 4000
	c := startStreaming(t, 3, "")
	leader := c.waitReady(t)
	nc := c.others(leader)[0].connect(t)
	pubAcks, err := nc.SubscribeSync(stan.DefaultACKPrefix + ".>")
	must(t, err)
	sc, err := stan.Connect("test", "app", stan.NatsConn(nc), stan.ConnectWait(callLimit), stan.PubAckWait(readyLimit))
	must(t, err)
	outcomes := make(chan error, count)
	for i := range count {
		_, err := sc.PublishAsync("orders", fmt.Append(nil, i+1), func(_ string, err error) { outcomes <- err })
		must(t, err)
		if i == count/2 {
			must(t, nc.Flush())
			leader.kill(t)
		}
	}
	for range count {
		must(t, <-outcomes)
	}

	must(t, sc.Publish("orders", fmt.Append(nil, count+1)))
	stored := make(chan *stan.Msg, count+1)
	_, err = sc.Subscribe("orders", func(m *stan.Msg) { stored <- m }, stan.DeliverAllAvailable(), stan.AckWait(time.Hour))
	must(t, err)
	for i := range count + 1 {
		select {
		case m := <-stored:
			if got, want := fmt.Sprint(m.Sequence, " ", string(m.Data)), fmt.Sprint(i+1, i+1); got != want {
				t.Fatalf("sequence and data: got %s, want %s", got, want)
			}
		case <-time.After(callLimit):
			t.Fatalf("message %d is not delivered", i+1)
		}
	}
	must(t, sc.Close())
	responses, _, err := pubAcks.Pending()
	must(t, err)
	check(t, "PubAcks", responses, count+1)
}
