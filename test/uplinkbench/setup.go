package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/slowline"
)

const startTimeout = time.Minute

// end is the site or the hub, with a client.
type end struct {
	servers.Cluster
	nodes []*servers.Node
	conn  *nats.Conn
	js    nats.JetStreamContext
}

func (e *end) start(ctx context.Context, target *servers.Target, program string, size int) (err error) {
	if err := os.MkdirAll(e.Folder, 0o755); err != nil {
		return err
	}
	if e.nodes, err = e.OnLoopback(target, program, size); err != nil {
		return err
	}
	for _, n := range e.nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	if e.conn, err = nats.Connect(e.nodes[0].URL(), nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1), nats.ReconnectWait(100*time.Millisecond)); err != nil {
		return err
	}
	if e.js, err = e.conn.JetStream(); err != nil {
		return err
	}
	return e.reach(ctx, "$JS.API.INFO")
}

func (e *end) reach(ctx context.Context, subject string) error {
	err := servers.Await(ctx, startTimeout, 200*time.Millisecond, func() error {
		_, err := e.conn.Request(subject, nil, 5*time.Second)
		return err
	})
	if err != nil {
		return errors.New(subject + ": " + err.Error() + "\n" + e.nodes[0].LastLines(5))
	}
	return nil
}

// connected returns nil if every member has its uplink.
func (e *end) connected() error {
	for _, n := range e.nodes {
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

func (e *end) stop() {
	e.conn.Close()
	for _, n := range e.nodes {
		if n.Process.Running() {
			n.Process.Kill()
		}
	}
}

// source names a stream of this end for the other end.
func (e *end) source(stream string) *nats.StreamSource {
	return &nats.StreamSource{Name: stream, External: &nats.ExternalStream{APIPrefix: e.api()}}
}

func (e *end) api() string { return "$JS." + e.Name + ".API" }

// measure starts the servers and the line of a scenario, and returns its cells of the table.
func (s scenario) measure(ctx context.Context, dir, natsProgram string) (string, error) {
	address, err := servers.FreeAddress()
	if err != nil {
		return "", err
	}
	line, err := slowline.Open("127.0.0.1", address, s.kbit, s.trip)
	if err != nil {
		return "", err
	}
	defer line.Close()
	holdfast, settings := servers.Named("holdfast"), ""
	if s.pingInterval != "" {
		settings = `ping_interval: "` + s.pingInterval + `"`
	}
	hubSettings := ""
	if !s.ownHub && s.trip > 0 {
		hubSettings = "authorization { timeout: 10 }" // as in docs/operate/sites.md
	}
	hub := &end{Cluster: servers.Cluster{Name: "hub", Folder: filepath.Join(dir, "hub"), Include: servers.HubInclude(address, hubSettings)}}
	site := &end{Cluster: servers.Cluster{Name: "site", Folder: filepath.Join(dir, "site"), Include: servers.SiteInclude(line.Address(), settings), CopyKbit: s.capKbit}}
	defer hub.stop()
	defer site.stop()
	if s.ownHub {
		err = hub.start(ctx, holdfast, *program, 1)
	} else {
		err = hub.start(ctx, servers.SingleNATS, natsProgram, 1)
	}
	if err == nil {
		err = site.start(ctx, holdfast, *program, 3)
	}
	if err == nil {
		err = servers.Await(ctx, 2*startTimeout, time.Second, site.connected)
	}
	if err == nil {
		err = errors.Join(hub.reach(ctx, site.api()+".INFO"), site.reach(ctx, hub.api()+".INFO"))
	}
	if err != nil {
		return "", err
	}
	if s.streams == 0 {
		return measureIdle(ctx, line, site, hub)
	}
	return s.measureCopy(ctx, line, site, hub)
}
