package node

import (
	"context"
	"fmt"
	"net"
	"time"

	"holdfast/node/member"
)

// ClientAddr returns the address at which the node accepts NATS clients. It has the port that the
// system chose if the configuration has port 0.
func (n *Node) ClientAddr() net.Addr { return n.server.NATS().Addr() }

// ClientURL returns a URL for nats.Connect. It names a loopback address if the node listens on all.
func (n *Node) ClientURL() string { return n.server.NATS().ClientURL() }

// MonitorAddr is like ClientAddr for the HTTP monitor.
func (n *Node) MonitorAddr() net.Addr { return n.monitor.Addr() }

// WaitServing waits until the node's clients can use JetStream. It returns an error if the node ends
// first, or if ctx ends; that error wraps ctx's and says what the node was waiting for.
func (n *Node) WaitServing(ctx context.Context) error {
	ticker := time.NewTicker(member.TickInterval)
	defer ticker.Stop()
	for {
		status := n.Status()
		if status.Serving {
			return nil
		}
		select {
		case <-ticker.C:
		case <-n.done:
			if n.err != nil {
				return fmt.Errorf("%w: %w", errEnded, n.err)
			}
			return errEnded
		case <-ctx.Done():
			if status.Waiting != "" {
				return fmt.Errorf("the node does not serve yet: %s: %w", status.Waiting, ctx.Err())
			}
			return fmt.Errorf("the node does not serve yet: %w", ctx.Err())
		}
	}
}
