package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/slowline"
)

const (
	lineKbit      = 2000
	lineRoundTrip = 300 * time.Millisecond
)

// hub is one node that sources the ledger of the tortured cluster, over a line that is slow, late and often cut.
type hub struct {
	node *servers.Node
	line *slowline.Line
	conn *nats.Conn
	js   jetstream.JetStream
}

// start runs the hub, and makes the cluster its site. The caller must call close in any case.
func (h *hub) start(ctx context.Context, c *cluster) error {
	address, err := servers.FreeAddress()
	if err != nil {
		return err
	}
	host := "127.0.0.1"
	if c.network != nil {
		host = bridgeAddress
	}
	if h.line, err = slowline.Open(host, address, lineKbit, lineRoundTrip); err != nil {
		return err
	}
	own := servers.Cluster{Name: "hub", Folder: filepath.Join(c.Folder, "hub"), Include: servers.HubInclude(address, "")}
	if err := os.Mkdir(own.Folder, 0o755); err != nil {
		return err
	}
	nodes, err := own.OnLoopback(c.target, c.programs[0], 1)
	if err != nil {
		return err
	}
	h.node = nodes[0]
	if err := h.node.Start(); err != nil {
		return err
	}
	if err := own.WaitWhole(ctx, wholeTime); err != nil {
		return fmt.Errorf("the hub did not start: %w\n%s", err, h.node.LastLines(15))
	}
	if h.conn, err = nats.Connect(h.node.URL()); err != nil {
		return err
	}
	if h.js, err = jetstream.New(h.conn); err != nil {
		return err
	}
	if _, err := h.js.CreateStream(ctx, jetstream.StreamConfig{Name: ledgerStream, Sources: []*jetstream.StreamSource{{Name: ledgerStream, Domain: "site"}}}); err != nil {
		return fmt.Errorf("create the hub's stream: %w", err)
	}
	c.Include = servers.SiteInclude(h.line.Address(), "")
	return c.configure()
}

func (h *hub) close() {
	h.conn.Close()
	if h.node != nil && h.node.Process.Running() {
		h.node.Process.Kill()
	}
	if h.line != nil {
		h.line.Close()
	}
}

// cutOften cuts the line until the context ends, and leaves it whole.
func (h *hub) cutOften(ctx context.Context, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	upTo := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
	for servers.Wait(ctx, 2*time.Second+upTo(16*time.Second)) {
		h.line.Cut()
		servers.Wait(ctx, upTo(3*time.Second))
		h.line.Mend()
	}
}

// judgeHub waits until the hub has caught up with the ledger as the site keeps it, and compares the two.
func (r *result) judgeHub(ctx context.Context, kept []stored) {
	began := time.Now()
	err := servers.Await(ctx, max(wholeTime, r.length), 100*time.Millisecond, func() error {
		stream, err := r.hub.js.Stream(ctx, ledgerStream)
		if err == nil && stream.CachedInfo().State.Msgs < uint64(len(kept)) {
			err = fmt.Errorf("it has %d of %d messages", stream.CachedInfo().State.Msgs, len(kept))
		}
		return err
	})
	if err != nil {
		r.broken(comesBack, "the hub does not catch up: %v\n%s", err, r.hub.node.LastLines(15))
	}
	copied, err := contentsOf(ctx, r.hub.js, ledgerStream, "")
	if err != nil {
		r.broken(comesBack, "read the hub's stream: %v", err)
		return
	}
	r.say("          the hub has %d messages %.0f s later; its uplinks were closed %d times", len(copied), time.Since(began).Seconds(), r.hub.line.Disconnects())
	r.checkCopy(kept, copied)
}

// checkCopy: every message that the site keeps is at the hub, once and in order.
func (v *verdict) checkCopy(kept, copied []stored) {
	surplus := map[string]int{}
	for _, m := range copied {
		surplus[m.id]++
	}
	complete := len(kept) == len(copied)
	for _, m := range kept {
		if surplus[m.id]--; surplus[m.id] < 0 {
			complete = false
			v.broken(nothingLost, "the hub lacks %s, which is message %d of the site", m.id, m.seq)
		}
	}
	for i, m := range copied {
		if surplus[m.id] > 0 {
			surplus[m.id]--
			v.broken(nothingTwice, "the hub has %s more often than the site", m.id)
		} else if complete && m.id != kept[i].id {
			v.broken(inOrder, "message %d of the hub is %s, where the site has %s", m.seq, m.id, kept[i].id)
		}
	}
}
