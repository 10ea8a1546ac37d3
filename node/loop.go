package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"holdfast/node/internal/host"
	"holdfast/node/jetstream"
	"holdfast/node/member"
)

var errEnded = errors.New("the node has stopped")

// run is the event loop. It owns the member and all state in it.
func (n *Node) run() {
	defer close(n.done)
	pace := newPace(time.Now())
	ticker, tickAt := time.NewTimer(member.TickInterval), pace.next()
	defer ticker.Stop()
	alarm := time.NewTimer(0)
	defer alarm.Stop()
	damper := host.StartSysmonDamper()
	defer damper.Stop()
	var m mail
	for ended := false; !ended; {
		m.reset()
		select {
		case <-n.mail.ready:
		case <-ticker.C:
			tickAt = time.Time{}
		case <-alarm.C:
		}
		n.mail.take(&m)
		now, rested := time.Now(), pace.resting()
		ticks := pace.due(now, &m)
		if rested { // these ticks were due before the mail arrived
			n.tick(ticks)
			n.handle(&m)
		} else {
			n.handle(&m)
			n.tick(ticks)
		}
		damper.Turn(ticks > 0 || rested)
		n.member.Settle()
		n.links.Flush()
		if wait, ok := n.member.Wake(); ok {
			alarm.Reset(wait)
		}
		if ticks > 0 {
			pace.plan(now, n.publishStatus(ticks))
			n.notify.Alive()
		}
		if pace.resting() && n.member.HasTimedWork(followerRest) {
			pace.wake()
		}
		if next := pace.next(); !next.Equal(tickAt) {
			tickAt = next
			ticker.Reset(time.Until(next))
		}
		ended, n.err = n.member.Ended()
		n.err = refusal(n.err)
	}
	n.notify.Stopping()
	n.board.PublishStopping()
	time.Sleep(drainTime)
	if err := n.member.Close(); err != nil && n.err == nil {
		n.err = err
	}
	n.release()
}

// tick reports to the member that so many ticks have passed.
func (n *Node) tick(count int) {
	if count > 0 {
		n.uptime.Refresh()
	}
	for range count {
		n.member.Tick()
	}
}

// handle passes the mail to the member. It drops input for a session that has ended.
func (n *Node) handle(m *mail) {
	for _, call := range m.calls {
		call()
	}
	for _, w := range m.written {
		if w.session == n.environment.session {
			n.member.Written(w.id, w.err)
		}
	}
	for i := range m.frames {
		f := &m.frames[i]
		switch {
		case f.session != n.environment.session:
		case f.link == nil:
			n.member.Frame(f.from, f.kind, f.body)
		case f.link.hello != nil:
			n.member.Linked(f.from, f.link.hello.Status)
		default:
			n.member.Unlinked(f.from, f.link.cause)
		}
	}
	n.chunks = append(n.chunks, m.chunks...)
	n.handleChunks()
}

// chunksSlice bounds the time that one turn spends on client messages. Some messages are
// expensive, and they must not delay the traffic with other members.
const chunksSlice = 10 * time.Millisecond

// handleChunks passes client messages to the member for up to chunksSlice. The rest waits for
// the next turn.
func (n *Node) handleChunks() {
	done := 0
	for begin := time.Now(); done < len(n.chunks) && time.Since(begin) < chunksSlice; done++ {
		arrived := n.chunks[done]
		handle := n.member.Handle
		if arrived.Local {
			handle = n.member.HandleLocal
		}
		for i := range arrived.Messages {
			handle(arrived.index, (*jetstream.Message)(&arrived.Messages[i]))
		}
		if arrived.Fence != 0 {
			n.member.Fenced(arrived.index, arrived.Fence)
		}
		n.links.NoteFence(arrived.index, arrived.Fence)
		arrived.Release()
	}
	n.chunks = slices.Delete(n.chunks, 0, done)
	if len(n.chunks) > 0 {
		n.mail.update(func(*mail) {}) // wakes the loop
	}
}

// call runs f on the loop and waits for it.
func (n *Node) call(f func()) error { return n.callWithin(context.Background(), f) }

// callWithin is like call, but stops waiting when ctx ends. f may then still run later.
func (n *Node) callWithin(ctx context.Context, f func()) error {
	ran := make(chan struct{})
	n.mail.call(func() {
		f()
		close(ran)
	})
	select {
	case <-ran:
		return nil
	case <-n.done:
		return errEnded
	case <-ctx.Done():
		return ctx.Err()
	}
}
