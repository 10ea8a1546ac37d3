package bus

import (
	"slices"
	"sync"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/nats/natsprivate"
)

// senderLabel and a token of package header stand among the queue groups of a publish whose sender is verified.
const senderLabel = "sender:"

// senders labels the publishes on the subjects of streams that record their senders. It watches only those subjects, so that
// no other message pays for it.
type senders struct {
	mu       sync.Mutex
	host     *server.Server // nil until the link is bound
	account  *server.Account
	patterns map[string]func() // each with the function that ends its watch, or nil until that has begun
}

// watchSenders begins or ends the labels on a pattern.
func (l *Link) watchSenders(pattern string, watches bool) {
	s := &l.senders
	s.mu.Lock()
	defer s.mu.Unlock()
	stop, isKnown := s.patterns[pattern]
	switch {
	case watches && !isKnown:
		if s.patterns == nil {
			s.patterns = map[string]func(){}
		}
		s.patterns[pattern] = l.beginWatch(pattern)
	case !watches:
		delete(s.patterns, pattern)
		if stop != nil {
			stop()
		}
	}
}

// bindSenders moves the watches to a server. A nil host ends them.
func (l *Link) bindSenders(host *server.Server, account *server.Account) {
	s := &l.senders
	s.mu.Lock()
	defer s.mu.Unlock()
	s.host, s.account = host, account
	for pattern, stop := range s.patterns {
		if stop != nil {
			stop()
		}
		s.patterns[pattern] = l.beginWatch(pattern)
	}
}

// beginWatch needs the lock of the senders.
func (l *Link) beginWatch(pattern string) (stop func()) {
	host, account := l.senders.host, l.senders.account
	if host == nil {
		return nil
	}
	return natsprivate.Observe(host, account, pattern, func(from natsprivate.Sender, subject string) {
		if from.IsClientOf(account) {
			l.nameSender(from, host, account, subject)
		}
	})
}

// nameSender changes no message's path, so a publish has no sender if its subject is Central at another member.
func (l *Link) nameSender(from natsprivate.Sender, host *server.Server, account *server.Account, subject string) {
	login, clientID := from.Verified(natsprivate.CurrentOptions(host))
	if login == "" {
		return
	}
	if l.options.UserOf != nil {
		login = l.options.UserOf(login)
	}
	label := slices.Concat([]byte(senderLabel), natsheader.Sender{User: login, Client: clientID}.Token(), []byte(" "))
	switch isCommand := isCommand(subject); {
	case isCommand && l.callers.labelOf(from) != nil: // the group member that names its caller must still see it
		l.callers.route(from, label)
	case isCommand || !natsprivate.Match(account, subject).HasServiceImport(): // a label would keep it from the groups behind that
		l.labelAny(from, account, subject, label)
	}
}

// markSender moves the label of a publish into its header, and returns the real queue groups. A message without the label
// loses any token that its publisher has made up.
func markSender(m *Message, queues []byte) []byte {
	rest, token, _ := cutLabel(queues, senderLabel)
	m.Header = natsheader.WithToken(m.Header, token)
	return rest
}

// IsCentral reports whether one member takes some of the messages of a pattern from the clients of all members.
func (local *Local) IsCentral(pattern string) bool {
	covers := func(filter string) bool { return server.SubjectMatchesFilter(pattern, filter) }
	collides := func(central string) bool { return server.SubjectsCollide(central, pattern) }
	takesAll := local.LeafPort && !slices.ContainsFunc(local.Private, covers)
	return local.Routes && local.Outside && (takesAll || slices.ContainsFunc(local.Central, collides))
}
