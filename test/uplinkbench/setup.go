package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
	"holdfast/test/slowline"
)

const startTimeout = time.Minute

// turn is a scenario with its servers and its line.
type turn struct {
	*benchmark.Scope
	scenario
	line      *slowline.Line
	site, hub end
}

// end is the site or the hub, with a client.
type end struct {
	benchmark.Cluster
	conn *nats.Conn
	js   nats.JetStreamContext
}

// measure starts the servers and the line, and returns the scenario's cells of the table.
func (t *turn) measure(o *options) string {
	address := must.Get(servers.FreeAddress())
	t.line = must.Get(slowline.Open("127.0.0.1", address, t.kbit, t.trip))
	t.Cleanup(t.line.Close)
	hubTarget, hubSettings, settings := servers.SingleNATS, "", ""
	if t.ownHub {
		hubTarget = benchmark.Holdfast
	} else if t.trip > 0 {
		hubSettings = "authorization { timeout: 10 }" // as in docs/operate/sites.md
	}
	if t.pingInterval != "" {
		settings = `ping_interval: "` + t.pingInterval + `"`
	}
	t.hub.Name, t.hub.Include = "hub", servers.HubInclude(address, hubSettings)
	t.site.Name, t.site.Include, t.site.CopyKbit = "site", servers.SiteInclude(t.line.Address(), settings), t.capKbit
	t.start(o, &t.hub, hubTarget, 1)
	t.start(o, &t.site, benchmark.Holdfast, 3)
	t.site.Await(t.Ctx, 2*startTimeout, time.Second, t.site.connected)
	t.reach(&t.hub, t.site.api()+".INFO")
	t.reach(&t.site, t.hub.api()+".INFO")
	if t.streams == 0 {
		return t.measureIdle()
	}
	return t.measureCopy()
}

func (t *turn) start(o *options, e *end, target *servers.Target, size int) {
	e.Target, e.Program, e.Size, e.Keep = target, o.programs[target.Source], size, o.keep
	e.Create(t.Scope, o.Dir)
	if o.keep {
		fmt.Fprintf(os.Stderr, "%s: the stores and logs of the %s are in %s\n", t.name, e.Name, e.Folder)
	}
	e.Start()
	e.conn = must.Get(nats.Connect(e.Nodes[0].URL(), nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1), nats.ReconnectWait(100*time.Millisecond)))
	t.Cleanup(e.conn.Close)
	e.js = must.Get(e.conn.JetStream())
	t.reach(e, "$JS.API.INFO")
}

func (t *turn) reach(from *end, subject string) {
	from.Await(t.Ctx, startTimeout, 200*time.Millisecond, func() error {
		if _, err := from.conn.Request(subject, nil, 5*time.Second); err != nil {
			return fmt.Errorf("%s: %w", subject, err)
		}
		return nil
	})
}

// connected returns nil if every member has its uplink.
func (e *end) connected() error {
	for _, n := range e.Nodes {
		var status struct{ Uplinks []struct{ Connected int } }
		if err := n.Get("/status", &status); err != nil {
			return err
		}
		if len(status.Uplinks) == 0 || status.Uplinks[0].Connected == 0 {
			return errors.New(n.Name + " has no uplink\n" + n.LastLines(5))
		}
	}
	return nil
}

// source names a stream of this end for the other end.
func (e *end) source(stream string) *nats.StreamSource {
	return &nats.StreamSource{Name: stream, External: &nats.ExternalStream{APIPrefix: e.api()}}
}

func (e *end) api() string { return "$JS." + e.Name + ".API" }
