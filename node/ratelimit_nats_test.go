package node_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

func succeed[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// The rule: a matching connection gets at most rate × (t + 10) counted messages through in t seconds, and loses none. Nothing
// else is slowed. Each reload applies to the open connections.
func TestARateLimitSlowsOnlyTheCountedMessagesOfMatchingConnections(t *testing.T) {
	t.Parallel()
	const rate, users = 20, "authorization { users: [{user: sensors, password: p}, {user: office, password: p}] }"
	n := inprocess.Start(t, servers.Cluster{Include: users})
	admin := dial(t, n, nats.UserInfo("office", "p"))
	succeed(admin.AddStream(&nats.StreamConfig{Name: "S"}))
	succeed(admin.CreateKeyValue(&nats.KeyValueConfig{Bucket: "b"}))
	succeed(admin.CreateObjectStore(&nats.ObjectStoreConfig{Bucket: "o"}))
	conns := []*nats.Conn{
		connect(t, n.ClientURL(), nats.Name("pump-1"), nats.UserInfo("office", "p"), nats.NoReconnect()),
		connect(t, n.ClientURL(), nats.Name("door"), nats.UserInfo("sensors", "p"), nats.NoReconnect()),
	}
	counted := map[string]string{"S": "S", "$KV.b.key": "KV_b", "$O.o.C.chunk": "OBJ_o", "plain": ""} // with their streams
	subjects := []string{"S", "$KV.b.key", "$O.o.C.chunk", "plain"}
	exempt := []string{"_INBOX.a", "$JS.ACK.S.c.1.1.1.1.0", "$JS.API.INFO", "$JS.FC.S.c.a", "_STAN.pub.id.a", "$SYS.REQ.USER.INFO"}
	sent, random := map[string]uint64{}, rand.New(rand.NewPCG(1, 2))

	for limited, pattern := range []string{`client = "pump-*"`, `user = "sensors"`, `client = "nobody"`} {
		n.Description.Tables = fmt.Sprintf("[[rate_limit]]\n%s\nmax_messages_per_s = %d\n", pattern, rate)
		n.Configure()
		succeed(0, n.Reload())
		for i, conn := range conns {
			id := succeed(conn.GetClientID())
			perSecond, before, _ := n.Server().ThrottleOf(id)
			if (perSecond == rate) != (i == limited) {
				t.Errorf("with %s, %s has the limit %d", pattern, conn.Opts.Name, perSecond)
			}
			send := func(subjects []string) (slowed uint64) {
				for range 11 * rate {
					subject := subjects[random.IntN(len(subjects))]
					succeed(0, conn.Publish(subject, nil))
					sent[counted[subject]]++
				}
				succeed(0, conn.FlushTimeout(servers.Timeout))
				_, slowed, _ = n.Server().ThrottleOf(id)
				return slowed - before
			}
			if slowed := send(exempt); slowed > 0 {
				t.Errorf("with %s, %d exempt messages of %s were slowed", pattern, slowed, conn.Opts.Name)
			}
			began := time.Now()
			slowed := send(subjects)
			if took := time.Since(began); (slowed > 0) != (i == limited) || (i == limited && took < time.Second) {
				t.Errorf("with %s, %s has sent in %s, and %d messages were slowed", pattern, conn.Opts.Name, took, slowed)
			}
		}
	}
	delete(sent, "")
	for stream, want := range sent {
		awaitProbe(t, func() error {
			if got := succeed(admin.StreamInfo(stream)).State.LastSeq; got != want {
				return fmt.Errorf("%s has stored %d of %d messages", stream, got, want)
			}
			return nil
		})
	}
}

func TestASlowedBacklogDelaysNeitherEarlierMessagesNorAStop(t *testing.T) {
	t.Parallel()
	n := inprocess.Start(t, servers.Cluster{Tables: "[[rate_limit]]\nclient = 'loop'\nmax_messages_per_s = 1\n"})
	listener := connect(t, n.ClientURL(), nats.NoReconnect())
	sub := succeed(listener.SubscribeSync("a"))
	succeed(0, listener.Flush())
	loop := connect(t, n.ClientURL(), nats.Name("loop"), nats.NoReconnect())
	for range 3000 { // one read of the server has dozens of them, and all take most of an hour
		succeed(0, loop.Publish("a", nil))
	}
	succeed(sub.NextMsg(servers.Timeout))
	if _, slowed, _ := n.Server().ThrottleOf(succeed(loop.GetClientID())); slowed > 20 {
		t.Errorf("the first message has waited for %d others", slowed)
	}
	n.Shutdown()
}

func TestAPublishOrPutOverHTTPAboveItsRateGetsStatus429(t *testing.T) {
	t.Parallel()
	n := inprocess.Start(t, servers.Cluster{
		Include: "authorization { users: [{user: sensors, password: p}, {user: office, password: p}] }",
		Tables:  "[http]\nlisten = '127.0.0.1:0'\n[[rate_limit]]\nuser = 'sensors'\nmax_messages_per_s = 1\n",
	})
	admin := dial(t, n, nats.UserInfo("office", "p"))
	succeed(admin.AddStream(&nats.StreamConfig{Name: "S"}))
	succeed(admin.CreateKeyValue(&nats.KeyValueConfig{Bucket: "b"}))
	const requests = 30
	accepted := func(user, method, path string) (count uint64) {
		for range requests {
			request := succeed(http.NewRequest(method, fmt.Sprint("http://", n.HTTPAddr(), path), strings.NewReader("")))
			request.SetBasicAuth(user, "p")
			response := succeed(http.DefaultClient.Do(request))
			response.Body.Close()
			if response.StatusCode == http.StatusOK {
				count++
			} else if response.StatusCode != http.StatusTooManyRequests || response.Header.Get("Retry-After") == "" {
				t.Fatalf("%s %s: %s %v", method, path, response.Status, response.Header)
			}
		}
		return count
	}
	began := time.Now()
	published, put := accepted("sensors", "POST", "/v1/publish/S"), accepted("sensors", "PUT", "/v1/kv/b/key")
	if took := time.Since(began); published == 0 || float64(published+put) > took.Seconds()+10 {
		t.Errorf("%d publishes and %d puts have passed in %s", published, put, took)
	}
	if stored := succeed(admin.StreamInfo("S")).State.Msgs; stored != published {
		t.Errorf("the stream has %d messages, want %d", stored, published)
	}
	if reads, others := accepted("sensors", "GET", "/v1/streams"), accepted("office", "POST", "/v1/publish/S"); reads+others != 2*requests {
		t.Errorf("only %d reads, and %d publishes of another user have passed", reads, others)
	}
}

func TestTheConnectionsOfOneNATSClientShareItsRate(t *testing.T) {
	t.Parallel()
	n := inprocess.Start(t, servers.Cluster{Tables: "[[rate_limit]]\nclient = 'script'\nmax_messages_per_s = 10\n"})
	began := time.Now()
	for range 4 {
		script := connect(t, n.ClientURL(), nats.Name("script"), nats.NoReconnect())
		for range 28 {
			succeed(0, script.Publish("a", nil))
		}
		succeed(0, script.FlushTimeout(servers.Timeout))
		script.Close()
	}
	if took := time.Since(began); took < time.Second {
		t.Errorf("112 messages have passed in %s", took)
	}
}

func TestTheBacklogOfAClosedNATSConnectionIsDroppedAndCounted(t *testing.T) {
	t.Parallel()
	// The close of the larger backlog does not reach the node, because it waits behind full buffers.
	for _, size := range []int{10, 4000} {
		n := inprocess.Start(t, servers.Cluster{Tables: "[[rate_limit]]\nclient = 'loop'\nmax_messages_per_s = 1\n"})
		listener := connect(t, n.ClientURL(), nats.NoReconnect())
		stream := dial(t, n)
		succeed(stream.AddStream(&nats.StreamConfig{Name: "S"}))
		sub := succeed(listener.SubscribeSync("S"))
		succeed(0, listener.Flush())
		loop := connect(t, n.ClientURL(), nats.Name("loop"), nats.NoReconnect())
		id := succeed(loop.GetClientID())
		const backlog = 300
		for range backlog {
			succeed(0, loop.Publish("S", make([]byte, size)))
		}
		loop.Close()
		var listed uint64
		awaitProbe(t, func() error {
			for c := range n.Server().Clients() {
				if c.Cid == id && c.Stop != nil {
					listed = uint64(c.InMsgs)
					return nil
				}
			}
			return errors.New("the connection is still open")
		})
		last := succeed(stream.Publish("S", nil)).Sequence
		for heard := uint64(0); len(succeed(sub.NextMsg(servers.Timeout)).Data) > 0; {
			if heard++; heard >= last {
				t.Fatalf("a subscriber has got more than the %d messages of the stream", last-1)
			}
		}
		_, _, dropped := n.Server().ThrottleOf(id)
		if passed := last - 1; passed > backlog/3 || listed != passed || dropped == 0 || size == 10 && passed+dropped != backlog {
			t.Errorf("of %d messages of %d bytes, %d have passed, %d are listed, and %d were dropped", backlog, size, passed, listed, dropped)
		}
	}
}

func TestTheListCountsEachMessageOfASlowedNATSClientAsItPasses(t *testing.T) {
	t.Parallel()
	n := inprocess.Start(t, servers.Cluster{Tables: "[[rate_limit]]\nclient = 'loop'\nmax_messages_per_s = 10\n"})
	loop := connect(t, n.ClientURL(), nats.Name("loop"), nats.NoReconnect())
	sub := succeed(loop.SubscribeSync("a"))
	for range 3000 {
		succeed(0, loop.Publish("a", []byte("x")))
	}
	for heard := range int64(120) {
		succeed(sub.NextMsg(servers.Timeout))
		if c := slices.Collect(n.Server().Clients())[0]; heard > 110 && (c.InMsgs < heard || c.InBytes != c.InMsgs) {
			t.Fatalf("after %d messages, the list has %d with %d bytes", heard+1, c.InMsgs, c.InBytes)
		}
	}
}
