package node

import (
	"context"
	"fmt"
	"time"

	"holdfast/node/member"
)

// handoverTimeout bounds how long a planned stop waits for another leader.
const handoverTimeout = 10 * time.Second

// drainTime lets the last output leave before the node closes its connections: responses through
// the embedded server, and forwarded messages through the mesh.
const drainTime = 100 * time.Millisecond

// Stop ends the node gracefully. It transfers the leadership to another member, finishes the
// requests in flight, and closes the store with a checkpoint.
func (n *Node) Stop(ctx context.Context) error {
	began := time.Now()
	n.logger.Info("stopping", "member", n.config.Name)
	n.server.DisconnectMQTT()
	n.handOver(ctx)
	n.mail.call(n.member.Finish)
	select {
	case <-n.done:
		n.logger.Info("stopped", "member", n.config.Name, "took", time.Since(began).Round(time.Millisecond))
		return n.err
	case <-ctx.Done():
		return fmt.Errorf("stop the node: %w", ctx.Err())
	}
}

// Kill ends the node at once: nothing is handed over, and clients are cut off.
func (n *Node) Kill() {
	n.mail.call(func() { n.member.Stop(nil) })
	<-n.done
}

// handOver makes another member the leader, if this one leads and there is one.
func (n *Node) handOver(ctx context.Context) {
	busy := false
	if n.callWithin(ctx, func() { busy = n.member.BeginHandover() }) != nil {
		return
	}
	deadline := time.Now().Add(handoverTimeout)
	for busy && time.Now().Before(deadline) && ctx.Err() == nil {
		time.Sleep(member.TickInterval)
		if n.callWithin(ctx, func() { busy = n.member.ContinueHandover() }) != nil {
			return
		}
	}
	n.awaitFence(ctx, deadline)
}

// awaitFence waits until the embedded server has delivered every message for the subscriptions
// that the handover ended.
func (n *Node) awaitFence(ctx context.Context, deadline time.Time) {
	var fences []uint64
	passed := false
	if n.callWithin(ctx, func() { fences = n.links.Fence() }) != nil {
		return
	}
	for !passed && time.Now().Before(deadline) {
		time.Sleep(member.TickInterval)
		if n.callWithin(ctx, func() { passed = n.links.Passed(fences) }) != nil {
			return
		}
	}
}
