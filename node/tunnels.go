package node

import (
	"cmp"
	"net"
	"strconv"
	"sync"

	"holdfast/internal/tunnel"
	"holdfast/node/config"
	"holdfast/node/internal/embedding/natsembed"
	"holdfast/node/internal/process/reload"
)

const defaultSSHPort = 22

// tunnels connects a site's tunnel server to its uplink. The server also runs while the tunnel is off, to say so.
type tunnels struct {
	mu         sync.Mutex
	nats       *natsembed.Server
	server     *tunnel.Server // nil unless the node has started as a member of an invited site
	subscribed map[natsembed.HubLink]bool
}

func (n *Node) serveTunnels(srv *natsembed.Server) {
	if n.config.Hub == nil {
		return
	}
	t := &n.tunnels
	t.mu.Lock()
	t.nats, t.subscribed = srv, map[natsembed.HubLink]bool{}
	t.server = tunnel.NewServer(n.config.Hub.Site, n.config.Name, n.logger)
	t.mu.Unlock()
	n.followTunnels(n.config)
}

func (n *Node) prepareTunnels(next *config.Config) (reload.Change, error) {
	return reload.Change{Apply: func() error { n.followTunnels(next); return nil }}, nil
}

// followTunnels applies a configuration. It also follows an uplink that a reload has moved to another account.
func (n *Node) followTunnels(cfg *config.Config) {
	t := &n.tunnels
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.server == nil {
		return
	}
	t.server.Configure(tunnelSettings(cfg))
	link, found := t.nats.HubLink(n.config.Hub.Site)
	if !found || t.subscribed[link] {
		return
	}
	t.subscribed[link] = true
	for _, subject := range t.server.Subjects() {
		err := link.Subscribe(subject, func(subject string, message []byte) { t.server.Receive(link, subject, message) })
		if err != nil {
			n.logger.Warn("the hub cannot open tunnels to this member", "error", err)
			return
		}
	}
}

func (t *tunnels) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.server != nil {
		t.server.Close()
	}
}

// tunnelSettings takes each member's host from the member list, so that the hub can choose no other.
func tunnelSettings(cfg *config.Config) tunnel.Settings {
	settings := tunnel.Settings{Addresses: map[string]string{}, BytesPerSecond: int64(copyRate(cfg))}
	if cfg.Tunnel == nil {
		return settings
	}
	for _, m := range cfg.Cluster.Members {
		host, _, _ := net.SplitHostPort(m.Mesh) // config has checked it
		port := cmp.Or(cfg.Tunnel.SSHPorts[m.Name], cfg.Tunnel.SSHPort, defaultSSHPort)
		settings.Addresses[m.Name] = net.JoinHostPort(host, strconv.Itoa(port))
	}
	return settings
}
