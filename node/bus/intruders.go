package bus

import (
	"maps"
	"slices"
	"strings"

	"holdfast/node/internal/embedding/natsprivate"
)

// Where a spoke cannot subscribe plainly (plain.go), the server would give the messages of the link's queue groups to a
// client that has joined them. So the link takes such subscriptions out of the server as soon as it hears of them. Each
// member does that for its own connections. A message may go to such a subscriber before that, and the name of a group can be
// computed. So the restricted users, whom nobody need trust, may not join at all.

// claimGroup makes a queue group the link's own. Owner's goroutine only.
func (l *Link) claimGroup(queue string) {
	if !strings.HasPrefix(queue, GroupPrefix) {
		return // other servers may share it
	}
	_, known := l.ownGroups.LoadOrStore(queue, true)
	if known {
		return
	}
	go l.closeGroups() // it takes the server's lock, which a reload may hold while it waits for the owner
	if isDone(l.attached) {
		l.evict("", queue)
	}
}

// closeGroups denies the link's own groups to the restricted users. Any goroutine but the owner's.
func (l *Link) closeGroups() {
	cs := &l.callers
	cs.closing.Lock()
	defer cs.closing.Unlock()
	cs.mu.Lock()
	host, account := cs.host, cs.account
	cs.mu.Unlock()
	if host == nil {
		return
	}
	labels := cs.labels.Load()
	logins := slices.AppendSeq(slices.Collect(maps.Keys(labels.byUser)), maps.Keys(labels.byNkey))
	for queue := range l.ownGroups.Range {
		natsprivate.DenyGroup(host, account, queue.(string), logins)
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
