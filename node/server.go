package node

import (
	"errors"
	"path/filepath"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/bus"
	"holdfast/node/config"
	"holdfast/node/internal/host"
	"holdfast/node/internal/natsembed"
	"holdfast/node/member"
)

// openLinks prepares the embedded server and sends the messages of its clients to the mailbox.
func (n *Node) openLinks() (err error) {
	n.links, err = natsembed.OpenLinks(n.config, natsembed.Options{
		Keys: n.peering.roster.Keys(), TLS: n.peering.tls,
		Deliver: func(index int, chunk *bus.Chunk) {
			n.mail.put(func(next *mail) { next.chunks = append(next.chunks, arrived{index, chunk}) })
			n.loop.serve()
		},
		OnLoop: n.call, Member: func() *member.Member { return n.member },
		MaxUnreadBytes: host.BufferBytes(bus.DefaultMaxUnread, 2*host.UsableMemory()),
		Logger:         n.logger,
	})
	return err
}

// A single node delays its server for at most leadTimeout if the member names a reason for
// waiting, and for at most busyTimeout if only a busy machine keeps it from serving.
const (
	leadTimeout = time.Second
	busyTimeout = 5 * time.Second
)

// awaitLead waits until the only member of a cluster serves, so that its first client gets a
// response. In a larger cluster it returns at once.
func (n *Node) awaitLead() {
	done := len(n.config.Cluster.Members) > 1
	for begin := time.Now(); !done && time.Since(begin) < busyTimeout; time.Sleep(time.Millisecond) {
		late := time.Since(begin) > leadTimeout
		if n.call(func() { done = n.member.Serving() || late && !n.member.Listening() && n.member.View().Waiting != "" }) != nil {
			return
		}
	}
}

// startServer starts the embedded server and attaches the links. It runs outside the loop.
func (n *Node) startServer() error {
	srv, err := natsembed.Start(n.links)
	if err != nil {
		return err
	}
	if n.call(func() { n.server = srv }) != nil {
		srv.NATS().Shutdown() // the loop has ended, and has closed the links
		return n.err
	}
	if err := n.serveNATSPages(srv); err != nil {
		return err
	}
	if err := srv.Attach(); err != nil {
		return err
	}
	if n.call(func() { n.listens = true }) != nil {
		return n.err
	}
	return nil
}

// natsStep reloads the NATS configuration.
func (n *Node) natsStep() reloadStep {
	return reloadStep{keys: []string{"nats.include"}, prepare: func(next *config.Config) (func() error, error) {
		var srv *natsembed.Server
		var listens bool
		if err := n.call(func() { srv, listens = n.server, n.listens }); err != nil {
			return nil, err
		}
		if !listens {
			return nil, errors.New("the node is still starting; reload again when it accepts clients")
		}
		reload, err := srv.PrepareReload(next.NATS.Include)
		if err != nil {
			return nil, err
		}
		return func() error {
			n.warnOfRestart(reload.Pending, "file", next.NATS.Include)
			return reload.Apply()
		}, nil
	}}
}

// serverInfo identifies the embedded server, or returns nil before it runs. The loop calls it.
func (n *Node) serverInfo() *server.ServerInfo {
	if n.server == nil {
		return nil
	}
	return n.server.Info()
}

// inspectServer calls read in a new goroutine, and then done on the loop. The loop calls it, and
// only while the server runs.
func (n *Node) inspectServer(read func(*server.Server), done func()) {
	srv := n.server.NATS()
	go func() {
		read(srv)
		n.mail.call(done)
	}()
}

// storage describes the store for JetStream's reports. The store holds both file and memory
// streams, and is synced before every acknowledgement. A limit of -1 means that only the disk
// limits it.
func (n *Node) storage(strict bool) server.JetStreamConfig {
	limit, directory := int64(-1), n.config.Store
	if n.storeLimit > 0 {
		limit = n.storeLimit
	}
	if absolute, err := filepath.Abs(directory); err == nil {
		directory = absolute
	}
	return server.JetStreamConfig{MaxMemory: limit, MaxStore: limit, StoreDir: directory, SyncAlways: true, Strict: strict}
}
