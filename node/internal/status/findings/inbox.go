package findings

import (
	"fmt"
	"strings"
)

// namedUsers bounds the users in the cause of a finding.
const namedUsers = 5

// observeInboxes raises the finding about clients that have kept the default inbox prefix.
func (w *Watcher) observeInboxes(s *Sample, add report) {
	users := s.RefusedInboxes
	if !w.inboxes.lasts(len(users) > 0, s.Elapsed, 0) {
		return
	}
	names := strings.Join(users[:min(len(users), namedUsers)], ", ")
	if more := len(users) - namedUsers; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	add(Finding{
		Kind: RefusedInbox, Member: w.member,
		Cause:  fmt.Sprintf("clients at %s use the inbox prefix _INBOX, so their requests time out; their users are %s", w.member, names),
		Remedy: "set the inbox prefix _REPLY.USER in these clients, or shared_inbox = true for their users; this finding ends an hour after the last such client",
	}, w.inboxes.began)
}
