package node

import (
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/buffers"
	"holdfast/internal/host"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/nats/bus"
)

// openLinks prepares the embedded server and sends the messages of its clients to the mailbox.
func (n *Node) openLinks() (err error) {
	keys, certificate := n.peers.Credentials()
	n.links, err = natsembed.OpenLinks(n.config, natsembed.Options{
		Keys: keys, TLS: certificate,
		Deliver: func(index int, chunk *bus.Chunk) {
			n.mail.put(func(next *mail) { next.chunks = append(next.chunks, arrived{index, chunk}) })
			n.loop.serve()
		},
		DeviceService: n.deviceService, DeviceInputs: n.putDeviceInputs, ServeDevices: n.loop.serve, WakeLoop: n.mail.wake,
		OnLoop: n.call, Member: n.environment.Member, Version: Version,
		MaxUnreadBytes: buffers.UnreadNATS.Of(host.UsableMemory()),
		RateLimits:     &n.rateLimits,
		Logins:         n.record.Next.Logins(),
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
	// Started records whether users protect the site's ports. A temporary node has other ports.
	if !n.config.IsTemporary() {
		n.reviewer.Started()
	}
	n.serveTunnels(srv)
	n.serveClients(srv)
	if n.call(func() { n.listens = true }) != nil {
		return n.err
	}
	n.serveHTTP(srv)
	return nil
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

// followLeader tells the links which member leads. The loop calls it.
func (n *Node) followLeader() {
	raft, _ := n.member.Raft()
	n.links.FollowLeader(n.config.Name, raft.Leader.Name)
}

// watchPreviousLeader tells the links which members are connected, as of the last status. The loop calls it.
func (n *Node) watchPreviousLeader() {
	status := n.board.Status()
	if status == nil {
		return
	}
	n.links.WatchPreviousLeader(func(name string) bool {
		return slices.ContainsFunc(status.Members, func(m MemberStatus) bool { return m.Name == name && m.Connected })
	})
}
