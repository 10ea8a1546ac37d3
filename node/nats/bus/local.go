package bus

import (
	"slices"
	"strings"
	"sync"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/reserved"
	"holdfast/node/serving/rights"
)

// GroupPrefix begins the name of every queue group that stands for streams. On nats-server a
// stream is a plain subscriber, so Watch counts such a group as one.
const GroupPrefix = "holdfast-"

// Local describes the servers around a link, as far as local subscriptions depend on them. It must
// be the same on all members. See the package documentation.
type Local struct {
	// Group is the queue group of local subscriptions that name none. It begins with GroupPrefix.
	// No other account or cluster may have the same, and clients should not be able to guess it.
	Group string
	// Routes is true if the server is one of several in a cluster.
	Routes bool
	// Outside is true if the server dials a hub or has gateways.
	Outside bool
	// LeafPort is true if the server accepts leaf nodes. With Routes and an Outside, all subjects
	// are then Central. The owner may also set it to get that effect.
	LeafPort bool
	// Aliases are the sources of the mappings of the JetStream domain, if the server has hubs, leaf nodes or
	// gateways. Each begins with $JS.<domain>.API.
	Aliases []string
	// Gateways is true if the link takes the messages that gateways send to the Aliases. The server does
	// not map those, so the link does.
	Gateways bool
	// Central are subjects that only an entry subscribes to, when there are Routes and an Outside.
	// A subscription that overlaps one of them is not local: the entry gets all of its messages.
	Central []string
	// Private are subjects of which gateways and hubs never learn. A subscription within one of them gets only
	// what enters at this server, unless it is Central.
	Private []string
	// Intakes replace the link's account as the place of local subscriptions. Each is another
	// account that imports a part of the messages of the link's account. Nil: the account itself.
	Intakes []Intake
}

// Intake is an account without clients in which a link subscribes.
type Intake struct {
	Account string
	// Imported is true if the messages were published in another account than the link's. The link
	// takes no commands of JetStream from there.
	Imported bool
}

// Entry says whether hubs and gateways send the messages of local subscriptions to this member.
type Entry int

const (
	// NoEntry leaves those messages to other members.
	NoEntry Entry = iota
	// NormalEntry is how a link begins. A hub spreads its messages over all entries that have an
	// uplink, so their order is kept only while there is one.
	NormalEntry
	// PreferredEntry is picked a thousand times as often as a NormalEntry. It displaces a member
	// whose host has vanished, for as long as the other servers have not noticed.
	PreferredEntry
)

// locals holds the local subscriptions of a link, and the connections that carry them.
type locals struct {
	layout // the owner replaces it, with mu held

	// Owner's goroutine only.
	wanted subscriptions // as SubscribeLocal was told
	role   Entry

	mu      sync.Mutex // held while a callback of the Options runs
	handler func(*Chunk)
	refuse  func(Message) (header, payload []byte)
	fenced  uint64 // the highest fence that the handler was given
}

// layout is the connections for one Local.
type layout struct {
	intakes     []*intake
	connections []*Link // of all intakes
}

// open creates the connections for the local subscriptions of l. They and l then call the
// callbacks of the Options through ls.
func (ls *locals) open(l *Link) error {
	ls.handler, ls.refuse, ls.wanted, ls.role = l.options.Handler, l.options.Refuse, subscriptions{}, NormalEntry
	l.options.Handler = func(chunk *Chunk) { ls.hand(l, chunk) }
	if ls.refuse != nil {
		l.options.Refuse = ls.refuseAlone
	}
	if err := ls.layout.open(l, l.options.Local); err != nil {
		return err
	}
	l.callers.use(ls.intakes[0])
	return nil
}

func (y *layout) open(parent *Link, local *Local) error {
	places := local.Intakes
	if len(places) == 0 {
		places = []Intake{{Account: parent.options.Account}}
	}
	for index, place := range places {
		in := newIntake(local, place, index)
		in.callers = &parent.callers
		if err := in.connect(func(spoke bool) (*Link, error) { return y.connect(parent, in, spoke) }); err != nil {
			return err
		}
		y.intakes = append(y.intakes, in)
	}
	return nil
}

// connect opens one more connection for the local subscriptions of parent.
func (y *layout) connect(parent *Link, in *intake, spoke bool) (l *Link, err error) {
	options := parent.options
	options.Account, options.Local = in.Account, nil
	options.Handler = func(chunk *Chunk) { parent.locals.hand(l, chunk) }
	if l, err = newLink(options); err != nil {
		return nil, err
	}
	l.root, l.intake, l.spoke = parent, in, spoke
	y.connections = append(y.connections, l)
	l.start()
	return l, nil
}

// hand gives the handler a chunk of a connection. A fence has come back when every connection has
// answered it.
func (ls *locals) hand(from *Link, chunk *Chunk) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if chunk.Fence > 0 {
		from.answered, chunk.Fence = chunk.Fence, 0
		all := from.root.answered
		for _, c := range ls.connections {
			all = min(all, c.missedFences+c.answered)
		}
		if all > ls.fenced {
			ls.fenced, chunk.Fence = all, all
		} else if len(chunk.Messages) == 0 {
			chunk.Release()
			return
		}
	}
	chunk.Local = from.intake != nil && len(chunk.Messages) > 0
	ls.handler(chunk)
}

// refuseAlone calls Options.Refuse while no other callback runs.
func (ls *locals) refuseAlone(m Message) (header, payload []byte) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	header, payload = ls.refuse(m)
	return slices.Clone(header), slices.Clone(payload) // the next call may reuse the memory
}

// Remotes are the entries for server.Options.LeafNode.Remotes that make the server dial all
// connections of the link: Remote, and those for local subscriptions. Do not log them.
func (l *Link) Remotes() []*server.RemoteLeafOpts {
	var remotes []*server.RemoteLeafOpts
	for _, c := range l.all() {
		remotes = append(remotes, c.Remote())
	}
	return remotes
}

// SubscribeLocal makes the server send the messages to subject that enter the cluster at this
// server. When every member makes the same local subscription, each message reaches one member, in
// a chunk that is marked Local.
//
// An empty queue stands for Local.Group. Any other is shared with the subscribers of that name on
// other servers, unless the spoke subscribes plainly.
// A message arrives once for all local subscriptions that it matches, and once more
// if it matches one of Subscribe. Without Options.Local the call has no effect. Otherwise it is like
// Subscribe, but only a Fence orders it with the link's other output. Owner's goroutine only.
func (l *Link) SubscribeLocal(subject, queue string) {
	if pattern, isOrder := strings.CutPrefix(subject, reserved.SendersPrefix); isOrder {
		l.watchSenders(pattern, true)
		return
	}
	if subject == rights.CheckAcksSubject && l.checksAcks != nil {
		l.checksAcks()
	}
	if l.locals.wanted != nil {
		l.locals.wanted[subscription{subject, queue}] = true
	}
	for _, in := range l.locals.intakes {
		if !in.isPlain() {
			l.claimGroup(in.resolve(subject, queue))
		}
		in.subscribe(subject, queue)
	}
	l.callers.listening.Store(len(l.locals.wanted) > 0)
}

// UnsubscribeLocal ends what SubscribeLocal began with the same arguments. Messages that the
// server has already sent still arrive: a Fence after it tells when they have. Owner's goroutine only.
func (l *Link) UnsubscribeLocal(subject, queue string) {
	if pattern, isOrder := strings.CutPrefix(subject, reserved.SendersPrefix); isOrder {
		l.watchSenders(pattern, false)
		return
	}
	delete(l.locals.wanted, subscription{subject, queue})
	l.callers.listening.Store(len(l.locals.wanted) > 0)
	for _, in := range l.locals.intakes {
		in.unsubscribe(subject, queue)
	}
}

// SetEntry sets the member's role towards hubs and gateways. It has no effect on a server without
// Local.Routes or without Local.Outside. Owner's goroutine only.
func (l *Link) SetEntry(entry Entry) {
	l.locals.role = entry
	for _, in := range l.locals.intakes {
		in.setEntry(entry)
	}
}
