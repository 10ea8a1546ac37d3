package integration

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

const movedDefinitions = `
[[stream]]
name = "ORDERS"
subjects = ["orders.>"]
allow_direct = true
[[stream.consumer]]
name = "billing"
ack_wait = "1h"
`

// The files and the command are those of docs/operate/cluster.md.
func TestStreamsMoveIntoAnAccountAsTheManualSays(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	page, err := os.ReadFile("../../docs/operate/cluster.md")
	check(t, "the page", err, nil)
	manual := guide{t: t, text: string(page)}
	command := strings.TrimPrefix(strings.TrimSpace(manual.block("holdfast move")), "sudo ")
	login := nats.UserInfo("app", "a long random text")

	c := newCluster(t, 3)
	c.include, c.stan = `authorization { user: app, password: "a long random text" }`, movedDefinitions
	restart := func() {
		for _, n := range c.nodes {
			n.configure(t, c)
			n.start(t)
		}
		for _, n := range c.nodes {
			eventually(t, readyLimit, n.name+" does not serve", n.serves)
		}
	}
	restart()
	old := withConnection(t, c.nodes[0].connect(t, login))
	for _, text := range numbered("order ", 5) {
		old.mustPublish("orders.new", text)
	}
	billing, err := old.js.Consumer(old.ctx, "ORDERS", "billing")
	check(t, "the consumer", err, nil)
	old.acknowledge(old.fetch(billing, 3)[:2]...)
	_, err = old.js.CreateStream(old.ctx, jetstream.StreamConfig{Name: "JOBS", Retention: jetstream.WorkQueuePolicy})
	check(t, "the work queue", err, nil)
	_, err = old.js.CreateStream(old.ctx, jetstream.StreamConfig{Name: "DONE", Sources: []*jetstream.StreamSource{{Name: "JOBS"}}})
	check(t, "its copy", err, nil)
	old.mustPublish("JOBS", "job")
	old.awaitCount("DONE", 1)
	old.nc.Close()
	wantWords(t, c.nodes[0].orders(t, 1, "move", "--from", "$G", "--to", "APP"), "still serves account $G")

	c.include = manual.block("accounts {")
	for _, n := range c.nodes {
		n.configure(t, c)
		wantWords(t, n.command(t, 1, "check"), "3 streams", command, "holdfast reload --allow-loss")
		wantWords(t, n.run(t, 0, "definitions", "--diff"), "warning:", command)
		wantWords(t, n.run(t, 0, "definitions", "--diff", "--config", n.path("holdfast.toml")), "warning:", command)
	}
	for _, n := range c.nodes {
		n.run(t, 0, "reload", "--allow-loss")
	}
	for _, n := range c.nodes {
		n.wantStatusText(t, command, true)
		eventually(t, readyLimit, n.name+" does not log the remedy", func() error {
			if log := n.lastLines(200); !strings.Contains(log, command) {
				return errors.New(log)
			}
			return nil
		})
	}
	app := withConnection(t, c.nodes[1].connect(t, login))
	app.awaitCount("ORDERS", 0)

	// A message in the new stream would be lost.
	app.mustPublish("orders.new", "early")
	wantWords(t, c.nodes[0].orders(t, 1, "move", "--from", "$G", "--to", "APP"), "1 messages would be lost")
	wantWords(t, c.nodes[0].orders(t, 1, "move", "--from", "$G", "--to", "AP"), "check its name")
	wantWords(t, c.nodes[0].orders(t, 1, "move", "--from", "$G", "--to", "APP", "--stream", "X"), `no stream "X"`)
	check(t, "the removal", app.js.DeleteStream(app.ctx, "ORDERS"), nil)
	c.nodes[2].kill(t)
	wantWords(t, c.nodes[2].check(t), "warning:", command)
	c.nodes[2].start(t) // which creates the declared stream again
	eventually(t, readyLimit, "n3 does not serve", c.nodes[2].serves)
	app.awaitCount("ORDERS", 0)

	s, err := c.nodes[0].status()
	check(t, "the status", err, nil)
	follower := c.others(c.node(s.Leader))[0]
	out, err := exec.Command("sh", "-c", strings.Replace(command, "holdfast", program, 1)+" --yes --monitor "+follower.monitorAddress()).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	wantWords(t, string(out), `"ORDERS": 5 messages, 1 consumers; DELETES the empty stream`, "the streams have moved")

	for round, next := range []string{"order 4", "order 5"} {
		app = withConnection(t, follower.connect(t, login))
		check(t, "the next sequence", app.mustPublish("orders.new", "later").Sequence, uint64(6+round))
		billing, err = app.js.Consumer(app.ctx, "ORDERS", "billing")
		check(t, "the consumer", err, nil)
		check(t, "unacknowledged messages", app.consumerInfo(billing).NumAckPending, 1)
		got := app.fetch(billing, 1)
		check(t, "the next message", string(got[0].Data()), next)
		app.acknowledge(got...)
		first, err := app.nc.Request("$JS.API.DIRECT.GET.ORDERS", []byte(`{"seq":1}`), callLimit)
		check(t, "a direct read", err, nil)
		check(t, "the first message", string(first.Data), "order 1")
		app.mustPublish("JOBS", "job")
		app.awaitCount("DONE", uint64(2+round))
		app.awaitCount("JOBS", 0)
		for _, n := range c.nodes {
			n.wantStatusText(t, "no client can reach", false)
			n.wantStatusText(t, "drift", false)
		}
		check(t, "a warning", strings.Contains(follower.check(t), "no client"), false)
		app.nc.Close()
		if round == 0 {
			for _, n := range c.nodes {
				n.kill(t)
			}
			restart()
		}
	}
}

func (n *node) serves() error {
	s, err := n.status()
	if err == nil && !s.Serving {
		return fmt.Errorf("it waits: %s", s.Waiting)
	}
	return err
}

// awaitCount waits until a stream exists and has so many messages.
func (c *client) awaitCount(name string, want uint64) {
	c.t.Helper()
	eventually(c.t, readyLimit, "messages of "+name, func() error {
		ctx, cancel := context.WithTimeout(c.ctx, time.Second)
		defer cancel()
		stream, err := c.js.Stream(ctx, name)
		if err == nil && stream.CachedInfo().State.Msgs != want {
			return fmt.Errorf("%d, want %d", stream.CachedInfo().State.Msgs, want)
		}
		return err
	})
}
