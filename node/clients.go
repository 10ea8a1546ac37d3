package node

import (
	"context"

	"holdfast/node/internal/embedding/natsembed"
	"holdfast/node/internal/serving/broker"
	"holdfast/node/internal/serving/broker/device"
	"holdfast/node/internal/serving/streamcheck"
	"holdfast/node/internal/status/collect/clients"
	"holdfast/node/machine"
)

// serveClients lets the other members ask for this node's clients. Their consoles need that, even if this node has none.
func (n *Node) serveClients(srv *natsembed.Server) {
	n.clients.Store(clients.New(clients.Options{
		Name: n.config.Name, Loop: n.inspect, Clock: n.observer.LogClock, Server: srv, Status: n.board.Status, Broker: n.brokerOf,
		Accounts:   func() []string { return n.member.BrokerAccounts() },
		HasGateway: func() bool { return n.member.DeviceService() == device.Gateway },
		Send:       func(to string, body []byte) { n.mail.call(func() { n.peers.Send(to, clients.FrameKind, body) }) },
	}))
}

// inspect runs read on the loop. After an error, read may still run later.
func (n *Node) inspect(ctx context.Context, read func(*machine.Machine)) error {
	return n.callWithin(ctx, func() { read(n.member.Machine()) })
}

// brokerOf takes an account as the NATS server names it. Only the loop may call it.
func (n *Node) brokerOf(account string) *broker.Broker {
	return n.member.Broker(streamcheck.MachineName(account))
}
