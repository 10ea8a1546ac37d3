package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/stan.go"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// streamingApp is an application of NATS Streaming with a durable, which acknowledges by hand.
type streamingApp struct {
	stan.Conn
	t        *testing.T
	messages chan *stan.Msg
}

func startStreamingApp(t *testing.T, url string) *streamingApp {
	t.Helper()
	app := &streamingApp{t: t, messages: make(chan *stan.Msg, 100)}
	eventually(t, readyLimit, "the application does not connect", func() (err error) {
		app.Conn, err = stan.Connect("prod", "app", stan.NatsURL(url), stan.NatsOptions(nats.NoReconnect()), stan.ConnectWait(callLimit))
		return err
	})
	t.Cleanup(func() { app.Close() })
	_, err := app.Subscribe("orders.new", func(m *stan.Msg) { app.messages <- m },
		stan.DurableName("worker"), stan.SetManualAckMode(), stan.AckWait(time.Hour), stan.DeliverAllAvailable())
	must(t, err)
	return app
}

func (a *streamingApp) publish(channel string, texts ...string) {
	for _, text := range texts {
		must(a.t, a.Publish(channel, []byte(text)))
	}
}

// expect takes the durable's next messages, each written as its sequence and its data.
func (a *streamingApp) expect(wanted ...string) (all []*stan.Msg) {
	a.t.Helper()
	for _, want := range wanted {
		select {
		case m := <-a.messages:
			check(a.t, "message", fmt.Sprint(m.Sequence, " ", string(m.Data)), want)
			all = append(all, m)
		case <-time.After(callLimit):
			a.t.Fatalf("%q is not delivered", want)
		}
	}
	return all
}

func TestTheGuideToMovingFromNATSStreamingWorks(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	original, err := servers.StreamingServer()
	if err != nil {
		tier.Missing(t, "nats-streaming-server")
	}
	n, old := newCluster(t, 1).nodes[0], &node{at: freeAddress(t)}
	g := newGuide(t, n, old)
	shared, err := os.ReadFile(g.path("site.toml"))
	must(t, err)
	must(t, os.WriteFile(g.path("site.toml"), append(shared, g.block("[stan]")...), 0o600))
	process, err := servers.Here().Start(g.directory, n.path("stan.log"), original, "-c", "stan.conf")
	must(t, err)
	t.Cleanup(process.Kill)
	g.start(n)
	oldURL, newURL, migrate := "nats://"+old.clientAddress(), "nats://shop:secret@"+n.clientAddress(), g.commands("--stan-cluster")[0]

	app := startStreamingApp(t, oldURL)
	app.publish("events.seen", numbered("event", 150)...)
	app.publish("orders.new", "a", "b")
	must(t, app.expect("1 a", "2 b")[0].Ack())
	g.holdfast(migrate, 1)
	app.publish("orders.new", "c", "d")
	before := app.expect("3 c", "4 d")
	must(t, before[0].Ack())
	must(t, app.Close())
	if out := g.holdfast(migrate, 0); !strings.Contains(out, "Copied 2 messages") {
		t.Errorf("the last run prints\n%s", out)
	}

	app = startStreamingApp(t, newURL)
	check(t, "the time of a message", app.expect("2 b", "4 d")[1].Timestamp, before[1].Timestamp)
	app.publish("orders.new", "at Holdfast")
	app.expect("5 at Holdfast")
	app.publish("events.seen", "at Holdfast")
	var events struct {
		First uint64 `json:"first_seq"`
		Last  uint64 `json:"last_seq"`
	}
	n.streamingPage(t, "channelsz?channel=events.seen", &events)
	check(t, "the messages of a channel with a limit", fmt.Sprint(events), "{52 151}")

	// The way back: the old server has what it had.
	startStreamingApp(t, oldURL).expect("2 b", "4 d")
}
