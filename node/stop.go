package node

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/node/member"
)

// handoverTimeout bounds how long a planned stop waits for another leader.
const handoverTimeout = 10 * time.Second

// drainTimeout bounds how long a planned stop waits for the outcome of its clients' messages.
const drainTimeout = time.Second

// publisherGrace is how long a planned stop turns publishers away before it closes their connections. It
// leaves time for the responses in flight and a client's round trip, so that its next publish is turned away
// too. It begins when the refusals do, because nats.go publishes again 250 ms after one.
const publisherGrace = 150 * time.Millisecond

// drainTime lets the last output leave before the node closes its routes and links.
const drainTime = 100 * time.Millisecond

// Stop ends the node gracefully. It sends its clients the lame-duck notice, transfers the leadership to
// another member, answers the requests in flight, and closes the store with a checkpoint.
func (n *Node) Stop(ctx context.Context) error {
	began := time.Now()
	n.logger.Info("stopping", "member", n.config.Name)
	n.journal.EndWatch()
	n.archives.prepareStop(ctx)
	n.http.drain(ctx)
	n.stopDevices(ctx)
	n.server.AnnounceStop()
	n.handOver(ctx)
	n.drain(ctx)
	n.tunnels.close() // while the loop still sends their last frames
	n.mail.call(func() {
		n.archives.orderly = true
		n.member.FinishWhenApplied()
	})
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

// stopDevices ends the MQTT connections while the cluster still takes their last messages and their wills.
func (n *Node) stopDevices(ctx context.Context) {
	n.server.StopDevices()
	if n.callWithin(ctx, n.member.StopDevices) != nil {
		return
	}
	n.await(ctx, time.Now().Add(drainTimeout), func() bool { return !n.member.ServesDevices() })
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
}

// drain answers everything that the node has read from its clients, and then closes their connections.
// New publishes get "no responders" meanwhile. Their clients pause before they publish again, so no
// publish is in flight at the close, and the next attempt reaches another member.
func (n *Node) drain(ctx context.Context) {
	if n.callWithin(ctx, n.member.Drain) != nil {
		return
	}
	began := time.Now()
	deadline := began.Add(drainTimeout)
	n.await(ctx, deadline, func() bool { return !n.member.Forwarding() })
	awaitPausedPublishers(began, n.server.HasClients)
	var fences []uint64
	var leads atomic.Bool
	n.await(ctx, deadline, func() bool {
		if fences == nil {
			raft, _ := n.member.Raft()
			leads.Store(raft.Leader.Name == n.config.Name)
			fences = n.links.Fence()
		}
		return n.links.Passed(fences)
	})
	if !leads.Load() { // a leader without a successor still has to tell its waiting clients of the shutdown
		n.server.DisconnectClients()
	}
	n.await(ctx, deadline, func() bool { return !n.member.Forwarding() }) // messages without a reply subject
}

// awaitPausedPublishers returns when each publisher has been turned away, and has not yet tried again. Call it
// after the last response.
func awaitPausedPublishers(refusingSince time.Time, hasClients func() bool) {
	time.Sleep(member.TickInterval) // a publisher that has just got its response publishes once more
	if hasClients() {
		time.Sleep(publisherGrace - time.Since(refusingSince))
	}
}

// await calls done on the loop until it returns true, or until the deadline.
func (n *Node) await(ctx context.Context, deadline time.Time, done func() bool) {
	var ok atomic.Bool // the call may still run after ctx has ended
	for n.callWithin(ctx, func() { ok.Store(done()) }) == nil && !ok.Load() && time.Now().Before(deadline) {
		time.Sleep(time.Millisecond)
	}
}

// run runs the loop, and then ends the node.
func (n *Node) run() {
	defer close(n.done)
	n.loop.run()
	n.journal.EndWatch()
	n.notify.Stopping()
	n.board.PublishStopping()
	n.history.Finish()
	n.finishArchives()
	n.record.Finish(n.member)
	n.tunnels.close()
	time.Sleep(drainTime)
	if err := n.member.Close(); err != nil && n.err == nil {
		n.err = err
	}
	n.closeJournal()
	n.release()
}

// release frees the resources that Start acquired.
func (n *Node) release() {
	n.archives.abandon()
	n.http.close()
	n.beacon.Close()
	if n.monitor != nil {
		n.monitor.Close()
	}
	if n.server != nil {
		n.server.Shutdown()
	}
	if n.links != nil {
		n.links.Close()
	}
	if n.dir != nil {
		n.dir.Close()
	}
	n.releasePorts()
}
