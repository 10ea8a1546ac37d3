package differential

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// startJoined starts a cluster whose name is also its domain. Its first node accepts gateways at own.
func startJoined(t *testing.T, size int, name, own, otherName, other, more string) *estate {
	e := newEstate(t, size, "")
	e.description.Name = name
	for i := range e.hosts {
		e.write(i, fmt.Sprintf("jetstream { domain: %s }\ngateway { name: %[1]s, listen: %q, gateways [{name: %s, url: %q}] }\n%s", name, own, otherName, "nats://"+other, more))
		e.hosts[i].Name, own = fmt.Sprint(name, i), servers.Address(t)
	}
	return e.startAll("")
}

func TestClustersJoinedByGatewaysKeepTheirBucketsApart(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, more := range map[string]string{
		"plain":     "",
		"leaf port": `system_account: SYS, accounts { SYS {} }, leafnodes { listen: "127.0.0.1:-1" }`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eastPort, westPort := servers.Address(t), servers.Address(t)
			east, west := startJoined(t, 3, "east", eastPort, "west", westPort, more), startJoined(t, 1, "west", westPort, "east", eastPort, more)
			clients := []*guest{east.connect(0), west.connect(0)}
			var buckets []nats.KeyValue
			for i, g := range clients {
				bucket, err := g.js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "B"})
				east.must(err)
				buckets = append(buckets, bucket)
				east.must(g.create(fmt.Sprint("S", i), 1))
			}
			// An ordinary stream takes messages from the other cluster, which has then seen the earlier subscriptions too.
			cross := func() {
				for i, g := range clients {
					east.await("the gateway", func() error { return g.put(fmt.Sprint("S", 1-i, ".x")) })
				}
			}
			cross()
			for i, bucket := range buckets {
				_, err := bucket.PutString("key", fmt.Sprint(i))
				east.must(err)
			}
			cross()
			for i, bucket := range buckets {
				if entry, err := bucket.Get("key"); err != nil || string(entry.Value()) != fmt.Sprint(i) || entry.Revision() != 1 {
					t.Errorf("cluster %d has %+v, %v", i, entry, err)
				}
			}

			east.stop(1)
			east.stop(2)
			east.await("the minority refuses", func() error {
				if _, err := clients[0].Request("$JS.API.STREAM.DELETE.KV_B", nil, time.Second); !errors.Is(err, nats.ErrNoResponders) {
					return fmt.Errorf("the request to delete gets %v", err)
				}
				return nil
			})
			if _, err := buckets[1].Get("key"); err != nil {
				t.Errorf("the bucket of the other cluster: %v", err)
			}
		})
	}
}

// A mirror has the sequences and the timestamps of its origin, so only the domain tells their acks apart.
func TestAcksCrossAGatewayToTheirOwnConsumer(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	eastPort, westPort := servers.Address(t), servers.Address(t)
	east, west := startJoined(t, 3, "east", eastPort, "west", westPort, ""), startJoined(t, 1, "west", westPort, "east", eastPort, "")
	near, far := east.connect(0), west.connect(0)
	east.must(near.create("S", 1))
	const messages = 64 // they exceed the first window of flow control
	for range messages {
		_, err := near.js.Publish("S.x", make([]byte, 128<<10))
		east.must(err)
	}
	east.await("the gateway", func() error { return far.put("S.x") })
	across, err := far.JetStream(nats.Domain("east"))
	east.must(err)

	// The client is in the west, and its consumer in the east.
	sub, err := far.SubscribeSync("deliveries")
	east.must(err)
	_, err = near.js.AddConsumer("S", &nats.ConsumerConfig{
		Durable: "PUSH", DeliverSubject: sub.Subject, AckPolicy: nats.AckExplicitPolicy, FlowControl: true, Heartbeat: time.Second,
	})
	east.must(err)
	for got := 0; got < messages; {
		m, err := sub.NextMsg(10 * time.Second)
		east.must(err)
		if m.Subject == "S.x" {
			got++
			east.must(m.AckSync())
		} else if m.Reply != "" {
			east.must(m.Respond(nil))
		}
	}

	_, err = far.js.AddStream(&nats.StreamConfig{Name: "S", Mirror: &nats.StreamSource{Name: "S", Domain: "east"}})
	east.must(err)
	var fetched []*nats.Msg
	for _, js := range []nats.JetStreamContext{far.js, across} {
		pull, err := js.PullSubscribe("", "PULL", nats.BindStream("S"))
		east.must(err)
		fetched, err = pull.Fetch(1, nats.MaxWait(20*time.Second))
		east.must(err)
	}
	east.must(fetched[0].AckSync())
	for want, js := range []nats.JetStreamContext{across, far.js} {
		info, err := js.ConsumerInfo("S", "PULL")
		if east.must(err); info.NumAckPending != want {
			t.Errorf("the consumer in %s awaits %d acks, want %d", info.Cluster.Name, info.NumAckPending, want)
		}
	}
}
