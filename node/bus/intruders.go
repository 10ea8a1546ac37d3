package bus

import (
	"strings"

	"holdfast/node/internal/embedding/natsprivate"
)

// Where a spoke cannot subscribe plainly (plain.go), the server would give the messages of the link's queue groups to a
// client that has joined them. So the link takes such subscriptions out of the server as soon as it hears of them. Each
// member does that for its own connections.

// claimGroup makes a queue group the link's own. Owner's goroutine only.
func (l *Link) claimGroup(queue string) {
	if !strings.HasPrefix(queue, GroupPrefix) {
		return // other servers may share it
	}
	_, known := l.ownGroups.LoadOrStore(queue, true)
	if !known && isDone(l.attached) {
		l.evict("", queue)
	}
}

// noticeMember takes an announcement of the server. A reader calls it. Only the root has groups of its own.
func (l *Link) noticeMember(change groupChange) {
	if change.gone || !strings.HasPrefix(change.queue, GroupPrefix) {
		return
	}
	if _, own := l.ownGroups.Load(change.queue); own {
		l.evict(change.subject, change.queue)
	}
}

func (l *Link) evict(subject, queue string) {
	if natsprivate.EvictFromGroup(l.account, subject, queue) == 0 {
		return
	}
	if n := l.evictions.Add(1); n&(n-1) == 0 { // the first, and then ever fewer
		l.log.Warn("ignoring a subscription of a client or leaf node in the queue group of the streams", "times_so_far", n)
	}
}
