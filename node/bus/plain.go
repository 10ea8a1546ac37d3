package bus

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/embedding/natsprivate"
)

// Whoever joins a queue group takes a share of its messages. So a spoke repeats its subscriptions as plain ones where it
// can. It gets a message once for both, and still gets it if the group's copy goes to somebody else.

// entryMemory is how long a spoke reckons with another member's entry after it has last seen one. The entry may have
// got a message just before it unsubscribed.
const entryMemory = time.Minute

// setOnSpoke begins or ends a subscription of the spoke.
func (in *intake) setOnSpoke(s subscription, on bool) {
	groups := in.plain[s.subject]
	if !on {
		delete(groups, s.queue)
		if groups != nil && len(groups) == 0 {
			delete(in.plain, s.subject)
			in.spoke.Unsubscribe(s.subject, "")
		}
		in.spoke.Unsubscribe(s.subject, s.queue)
		return
	}
	in.spoke.Subscribe(s.subject, s.queue)
	// The server passes the response of an imported service to a spoke even if it has come over a route.
	if !in.repeatsPlainly() || server.SubjectMatchesFilter(importedReply+"*.*", s.subject) {
		return
	}
	if groups == nil {
		groups = map[string]bool{}
		in.plain[s.subject] = groups
		in.callers.note(subscription{subject: s.subject}) // a command that no group gets needs its caller too
		in.spoke.Subscribe(s.subject, "")
	}
	groups[s.queue] = true
}

// repeatsPlainly is false if a plain subscription would get messages that are not for it. A hub may send a message to
// several members, and an intake with an account of its own would get the link's messages.
func (in *intake) repeatsPlainly() bool { return in.entry == nil && in.private == "" }

// wentToEntry reports whether a message that names none of the spoke's groups may have gone to an entry instead. Another
// member has one while the members' configurations differ. The spoke's reader calls it.
func (in *intake) wentToEntry(m *Message, queues []byte) bool {
	if len(queues) > 0 || !in.repeatsPlainly() {
		return false
	}
	if natsprivate.HasRoutedGroup(in.spoke.account, string(m.Subject), in.spoke.options.LeafCluster) {
		in.entrySeen = time.Now()
	}
	return time.Since(in.entrySeen) < entryMemory
}
