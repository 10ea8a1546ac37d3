package bus

import (
	"bytes"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/nats/natsprivate"
	"holdfast/node/serving/rights"
)

const (
	// callerLabel and a user's name stand among the queue groups of a command that the user has sent. Only the link's own
	// subscriptions put other names there.
	callerLabel = "caller:"
	// apiGroup is the queue group in which every JetStream takes its requests.
	apiGroup = "_sys_"

	apiCommands, ackCommands, flowCommands = "$JS.API.>", "$JS.ACK.>", "$JS.FC.>"
)

// restrictedCommands are the Commands that permissions leave open to restricted users.
var restrictedCommands = []string{apiCommands, ackCommands, flowCommands}

// callers marks the commands of restricted users with their names.
//
// It has a member of its own in each queue group in which links take commands. The server offers that member a message
// first, and shows it the sender's connection. The member passes a restricted user's command to a connection of this
// link, with a label, and leaves any other message alone. So the command enters the cluster at the member that knows
// its sender, even if the subject is Central.
type callers struct {
	labels     atomic.Pointer[callerLabels]
	connection atomic.Pointer[Link] // takes the commands
	// listening is true while the link has local subscriptions, and so knows the groups of all links.
	listening atomic.Bool

	closing sync.Mutex // see closeGroups

	mu      sync.Mutex
	groups  map[subscription]bool // true once it has a member
	host    *server.Server        // nil until the account has a restricted user
	account *server.Account
}

// callerLabels has the label of each restricted user by its login.
type callerLabels struct{ byUser, byNkey map[string][]byte }

// NameCallers makes the link mark the commands of some users of its account with their names; see package rights. The
// maps have the name for each user name and for each nkey. They replace those of an earlier call. Call it before the
// server admits these users, and again after a reload. It needs Options.Local.
func (l *Link) NameCallers(host *server.Server, byUser, byNkey map[string]string) {
	labelsOf := func(names map[string]string) map[string][]byte {
		labels := make(map[string][]byte, len(names))
		for login, name := range names {
			labels[login] = []byte(callerLabel + name + " ")
		}
		return labels
	}
	cs := &l.callers
	cs.labels.Store(&callerLabels{labelsOf(byUser), labelsOf(byNkey)})
	account := natsprivate.Loaded(host, l.options.Account)
	if account == nil || len(byUser)+len(byNkey) == 0 {
		return
	}
	cs.mu.Lock()
	cs.host, cs.account = host, account
	cs.joinGroups()
	cs.mu.Unlock()
	l.closeGroups()
}

// use makes an intake of the link's own account take the commands. The entry of another member may have its
// subscriptions before this link has. The group of the API is known in advance. Those of acks are not, so take sees acks
// outside the groups too.
func (cs *callers) use(in *intake) {
	if in.spoke != nil && !in.onlyPrivate {
		cs.connection.Store(in.spoke)
	} else {
		cs.connection.Store(in.entry)
	}
	cs.note(in.resolve(apiCommands, apiGroup))
	if in.entry != nil && in.local.Routes {
		cs.note(subscription{subject: ackCommands})
		cs.note(subscription{subject: flowCommands})
	}
}

// note follows a local subscription in the link's own account.
func (cs *callers) note(s subscription) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, commands := range restrictedCommands {
		group := subscription{commands, s.queue}
		if _, known := cs.groups[group]; known || !server.SubjectsCollide(commands, s.subject) {
			continue
		}
		if cs.groups == nil {
			cs.groups = map[subscription]bool{}
		}
		cs.groups[group] = false
		cs.joinGroups()
	}
}

// joinGroups adds the missing members. An account without restricted users pays nothing. The caller holds the lock.
func (cs *callers) joinGroups() {
	for group, joined := range cs.groups {
		if !joined && cs.host != nil {
			natsprivate.Intercept(cs.host, cs.account, group.subject, group.queue, cs.take)
			cs.groups[group] = true
		}
	}
}

// take is called by the server. While the link has no connection, a restricted command is lost like any other.
func (cs *callers) take(from natsprivate.Sender) bool {
	label := cs.labelOf(from)
	if label == nil {
		return false
	}
	if !cs.listening.Load() {
		from.SkipGroups()
	}
	cs.route(from, label)
	return true
}

// labelOf returns nil unless the sender is a restricted user.
func (cs *callers) labelOf(from natsprivate.Sender) []byte {
	labels := cs.labels.Load()
	if labels == nil {
		return nil
	}
	user, nkey := from.Login()
	if label := labels.byNkey[nkey]; label != nil { // first, because a client with an nkey may send any user name
		return label
	}
	return labels.byUser[user]
}

// route passes a command to the connection that takes them, with a label.
func (cs *callers) route(from natsprivate.Sender, label []byte) {
	if target := cs.connection.Load().target.Load(); target != nil {
		from.RouteTo(target, label)
	}
}

// dropClaims removes the callers that the sender of a command has named itself. Any other message keeps its header, which is data.
func dropClaims(m *Message) {
	if len(m.Header) > 0 && len(m.Subject) > 0 && m.Subject[0] == '$' && isCommand(unsafe.String(&m.Subject[0], len(m.Subject))) {
		m.Header = rights.WithoutClaims(m.Header)
	}
}

// markCaller moves the label of a command into its header.
func markCaller(m *Message, queues []byte) {
	if len(m.Subject) == 0 || m.Subject[0] != '$' {
		return
	}
	for queue := range bytes.FieldsSeq(queues) {
		if name, found := bytes.CutPrefix(queue, []byte(callerLabel)); found {
			m.Header = rights.Mark(m.Header, name)
			return
		}
	}
}
