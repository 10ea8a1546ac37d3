package member

import (
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream"
	"holdfast/node/machine"
	"holdfast/protocol"
	"holdfast/replication"
)

// apply hands released entries to the state machine and what came of them to
// the door, at least one and others until the time is over. The rest is left for the
// next call. It returns how many bytes they had.
func (l *life) apply(until int64) (bytes int) {
	done := 0
	for ; done < len(l.released) && (done == 0 || l.options.Elapsed() < until); done++ {
		entry := &l.released[done]
		l.tail.add(entry.Index, entry.Data)
		if entry.Kind == protocol.KindBatch {
			if err := l.machine.Apply(entry.Index, entry.Data, &l.results); err != nil {
				// It is the entry that was committed, as its checksum tells. Every member
				// has it, and would set its store aside for it: all would be lost.
				l.end(stop, fmt.Errorf("%w: %w", ErrUnreadable, err))
				return bytes
			}
			l.tell(entry)
			// Also when this member leads no more, the doors wait for their own batches.
			l.doors.applied(entry.Index, &l.results, entry.Term == l.leadTerm)
		} else {
			l.machine.Skip(entry.Index)
			l.tell(entry)
		}
		l.comparison.entryApplied(l.machine)
		if entry.Term != l.appliedTerm {
			l.handover.missed = l.handover.missed || l.appliedTerm != l.leadTerm
			l.appliedTerm = entry.Term
		}
		l.counted(len(entry.Data))
		bytes += len(entry.Data)
	}
	if done > 0 {
		l.replica.Applied(l.released[done-1].Index)
		l.released = slices.Delete(l.released, 0, done)
		l.tail.trim(l.store.Last())
		l.passBarriers()
	}
	return bytes
}

func (l *life) tell(entry *protocol.Entry) {
	if l.options.Applied != nil {
		l.options.Applied(entry)
	}
}

// barrier is a read that waits until everything up to index is applied.
type barrier struct {
	index   uint64
	context uint64
}

// readReady lets a confirmed read go on as soon as it may.
func (l *life) readReady(read replication.Read) {
	l.barriers = append(l.barriers, barrier{read.Index, read.Context})
	l.passBarriers()
}

func (l *life) passBarriers() {
	passed := 0
	for passed < len(l.barriers) && l.barriers[passed].index <= l.machine.Applied() {
		l.doors.barriered(l.barriers[passed].context, true)
		passed++
	}
	l.barriers = append(l.barriers[:0], l.barriers[passed:]...)
}

// The methods below are what the door needs of its node (jetstream.Node).

// maxProposal bounds an entry: with what surrounds it, it has to fit into a frame
// (transport.DefaultMaxFrame), or it would be on its way forever. The largest message that
// a NATS server can be configured for fits.
const maxProposal = 71 << 20

// Propose hands a batch to the replicated log.
func (l *life) Propose(data []byte) (uint64, error) {
	if len(data) > maxProposal {
		return 0, fmt.Errorf("an entry of %d bytes is not proposed: no more than %d fit on a link", len(data), maxProposal)
	}
	l.room.proposed += int64(len(data))
	return l.replica.Propose(data)
}

// Read appends the bytes of a stored message to dst.
func (l *life) Read(dst []byte, at machine.Location) ([]byte, error) {
	if data := l.tail.get(at.Index); data != nil {
		if end := uint64(at.Offset) + uint64(at.Size); end <= uint64(len(data)) {
			return append(dst, data[at.Offset:end]...), nil
		}
	}
	dst, err := l.ahead.read(dst, l.store, at)
	if err != nil {
		l.storeFailed(fmt.Errorf("read message at %d+%d: %w", at.Index, at.Offset, err))
	}
	return dst, err
}

// Background does work beside the loop, see Environment.
func (l *life) Background(work, done func()) { l.environment.Background(work, done) }

// Cluster describes leader and replicas as JetStream's infos do.
func (l *life) Cluster() *server.ClusterInfo {
	if len(l.options.Members) < 2 {
		return nil
	}
	status, holding := l.replica.Raft()
	info := &server.ClusterInfo{Name: l.options.Cluster, SystemAcc: true, TrafficAcc: server.DEFAULT_SYSTEM_ACCOUNT}
	for i := range l.options.Accounts {
		if a := &l.options.Accounts[i]; a.System {
			info.TrafficAcc = a.Name
		}
	}
	if !holding {
		return info
	}
	info.Leader = status.Leader.Name
	if l.serving {
		since := l.leadSince
		info.LeaderSince = &since
	}
	for _, p := range l.replica.Progress() {
		if p.Voter.Name == status.Leader.Name {
			continue
		}
		lag := status.Commit - min(p.Match, status.Commit)
		info.Replicas = append(info.Replicas, &server.PeerInfo{
			Name: p.Voter.Name, Peer: p.Voter.Name, Current: p.Active && lag < replicaCurrentLag, Offline: !p.Active, Lag: lag,
			// Never zero, which clients show as "not seen".
			Active: time.Duration(p.Silent)*TickInterval + time.Millisecond,
		})
	}
	return info
}

// replicaCurrentLag is the number of entries by which a replica may trail and
// still be shown as current.
const replicaCurrentLag = 64

// maxForward bounds the body of a frameForward, if it has more than one message.
const maxForward = 4 << 20

// forward hands messages of an account that came during a hand-over to the new leader, and
// returns how many the link took.
func (l *life) forward(account string, messages []jetstream.Message) (taken int) {
	status, holding := l.replica.Raft()
	if !holding || status.Leader.Name == "" || status.Leader.Name == l.options.Name {
		return 0
	}
	var body []byte
	for i, m := range messages {
		body = appendForward(body, forwarded{[]byte(account), m.Subject, m.Reply, m.Header, m.Payload})
		if last := i == len(messages)-1; !last && len(body)+len(messages[i+1].Payload) <= maxForward {
			continue
		}
		if !l.environment.Send(status.Leader.Name, frameForward, body) {
			return taken
		}
		taken, body = i+1, nil
	}
	return taken
}

// handleForward takes what another node forwarded to this one as leader.
func (l *life) handleForward(body []byte) error {
	l.succession.heard = l.now
	return decodeForward(body, func(f forwarded) {
		d := l.doorOf(string(f.account))
		if d == nil {
			l.logger.Warn("message dropped that another member forwarded: its account has no JetStream here; include the same NATS configuration on every member", "account", string(f.account))
			return
		}
		d.Forwarded(&jetstream.Message{Subject: f.subject, Reply: f.reply, Header: f.header, Payload: f.payload})
	})
}
