package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"holdfast/internal/activity"
	"holdfast/internal/host"
	"holdfast/node/jetstream"
	"holdfast/node/member"
)

// briefTurn is the longest turn that another goroutine than the loop's own should have to run. After
// a longer one, the loop's goroutine runs all turns for longTurnMemory, and the others keep reading
// and writing meanwhile.
const (
	briefTurn      = 500 * time.Microsecond
	longTurnMemory = 5 * time.Millisecond
)

// loop runs the turns of a node, one at a time. A turn owns the member and all state in it.
type loop struct {
	node *Node

	turning    sync.Mutex // held during a turn, and before the first and after the last
	mail       mail       // of the present turn
	pace       *pace
	statusPace statusPace
	damper     *host.SysmonDamper
	alarm      *time.Timer // for member.Wake
	heavyUntil time.Time
}

func newLoop(n *Node) *loop {
	l := &loop{node: n, mail: newMail()}
	l.turning.Lock()
	return l
}

// run is the loop's own goroutine. It returns when the member has ended.
func (l *loop) run() {
	n := l.node
	l.pace, l.damper, l.alarm = newPace(time.Now()), host.StartSysmonDamper(), time.NewTimer(0)
	defer l.damper.Stop()
	defer l.alarm.Stop()
	ticker, tickAt := time.NewTimer(member.TickInterval), l.pace.next()
	defer ticker.Stop()
	for ended := false; !ended; ended, n.err = n.member.Ended() {
		n.board.Doing(activity.Idle)
		l.turning.Unlock()
		select {
		case <-n.mail.ready:
		case <-ticker.C:
			tickAt = time.Time{}
		case <-l.alarm.C:
		}
		l.turning.Lock()
		l.turn()
		if next := l.pace.next(); !next.Equal(tickAt) {
			tickAt = next
			ticker.Reset(time.Until(next))
		}
	}
	n.err = refusal(n.err)
}

// turn takes the mail, runs the ticks that are due, and lets the member settle.
func (l *loop) turn() {
	n, pace := l.node, l.pace
	n.mail.take(&l.mail)
	now, rested := time.Now(), pace.resting()
	ticks := pace.due(now, &l.mail)
	var ticking time.Duration
	if rested { // these ticks were due before the mail arrived
		ticking = n.tick(ticks)
		n.handle(&l.mail)
	} else {
		n.handle(&l.mail)
		ticking = n.tick(ticks)
	}
	l.damper.Turn(ticks > 0 || rested)
	n.member.Settle()
	l.finishTurn(now.Add(ticking)) // other goroutines run no ticks, so these say nothing about their turns
	if ticks > 0 {
		pace.plan(now, l.status(ticks))
		n.notify.Alive()
	}
	if pace.resting() && n.member.HasTimedWork(followerRest) {
		pace.wake()
	}
}

// finishTurn sends the output of a turn that began at a time.
func (l *loop) finishTurn(began time.Time) {
	n := l.node
	n.board.Doing(activity.Sending)
	l.statusPace.note(&l.mail)
	l.mail.reset()
	if worked := time.Since(began); worked > briefTurn {
		l.heavyUntil = began.Add(worked + longTurnMemory)
	}
	n.environment.Flush()
	n.followLeader()
	n.links.Flush()
	n.links.FollowBacklog(n.member, len(n.chunks) > 0)
	if wait, ok := n.member.Wake(); ok {
		l.alarm.Reset(wait)
	} else {
		l.alarm.Stop()
	}
}

// serve sees to the mail that the caller has put into the mailbox. Under a light load the caller runs
// the turn itself, because waking another goroutine would take longer than the turn.
func (l *loop) serve() {
	if l.node.mail.waits() && !l.tryBriefTurn() {
		l.node.mail.wake()
	}
}

// tryBriefTurn runs a turn without ticks and calls, and reports whether it has left nothing to do. Such
// a turn never waits for a goroutine of the node, so any of them may run it.
func (l *loop) tryBriefTurn() bool {
	if !l.turning.TryLock() {
		return false
	}
	defer l.turning.Unlock()
	n, now := l.node, time.Now()
	if now.Before(l.heavyUntil) || !n.mail.takeIf(&l.mail, l.pace.isBrief) {
		return false
	}
	l.pace.note(now, &l.mail)
	n.handle(&l.mail)
	l.damper.Turn(false)
	settled := n.member.SettleSession()
	l.finishTurn(now)
	n.board.Doing(activity.Idle)
	return settled && !(l.pace.resting() && n.member.HasTimedWork(followerRest))
}

// tick reports to the member that so many ticks have passed, and returns how long that took.
func (n *Node) tick(count int) time.Duration {
	if count == 0 {
		return 0
	}
	began := time.Now()
	n.board.Doing(activity.Upkeep)
	n.uptime.Refresh()
	for range count {
		n.member.Tick()
	}
	return time.Since(began)
}

// publishStatus does the node's periodic work, and returns the new status. Ticks is the number of ticks
// since the last call.
func (n *Node) publishStatus(ticks int) *Status {
	n.board.Doing(activity.Reporting)
	n.watchPreviousLeader()
	n.peers.Tick()
	n.record.Follow(n.member)
	n.followArchives()
	n.followStoreLevel()
	return n.observer.Publish(ticks, n.server, n.listens)
}

// handle passes the mail to the member. It drops input for a session that has ended.
func (n *Node) handle(m *mail) {
	for _, call := range m.calls {
		n.board.Doing(activity.Calls)
		call()
	}
	n.board.Doing(activity.Replicating)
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
	if len(m.devices) > 0 || !n.devices.isEmpty() {
		n.board.Doing(activity.MQTTClients)
		n.handleDevices(m.devices)
	}
}

// chunksSlice bounds the time that one turn spends on client messages. Some messages are
// expensive, and they must not delay the traffic with other members.
const chunksSlice = 10 * time.Millisecond

// handleChunks passes client messages to the member for up to chunksSlice. The rest waits for
// the next turn.
func (n *Node) handleChunks() {
	done := 0
	for begin := time.Now(); done < len(n.chunks) && time.Since(begin) < chunksSlice; done++ {
		n.board.Doing(activity.NATSClients)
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
		n.mail.wake()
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
