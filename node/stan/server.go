package stan

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"holdfast/internal/stan/stanmap"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// Bus is the attachment to the NATS server. No method blocks or keeps a slice.
type Bus interface {
	Subscribe(subject, queue string)
	Unsubscribe(subject, queue string)
	Publish(subject, reply, header, payload []byte)
	// Interest reports whether anybody in the cluster subscribes to subject.
	Interest(subject string) bool
	// Pending returns the number of bytes that the server has not taken yet, and adds some for each message.
	Pending() int
}

// Traffic counts the publishes and deliveries that this node handled while it led.
type Traffic struct{ InMsgs, InBytes, OutMsgs, OutBytes int64 }

// Options configure a Server. All fields but Site, Lone, MaxQueued and Limits are required.
type Options struct {
	Settings *stanmap.Settings
	Machine  *machine.Machine
	Node     frontend.Node
	Queue    *frontend.Queue
	Bus      Bus
	Logger   *slog.Logger
	Traffic  *Traffic
	// Identity returns a random text that all members of this cluster have, and no other cluster.
	Identity func() string

	Account   string
	Group     string // the queue group of its subscriptions
	Site      string // describes this node in the log of another cluster
	Lone      bool   // no other cluster can reach the account, so every claim is forged
	Limits    machine.Limits
	MaxQueued int // see frontend.BatcherOptions
}

const (
	maxInFlight = 4 // batches
	// resendSpan is how long before the last entry of its predecessor a new leader takes deliveries
	// for lost. They may have been in the buffers of a node that has died.
	resendSpan = 2 * time.Second
)

// shared is what all components use. It does not change.
type shared struct {
	Options
	subjects  subjects
	account   *machine.Account
	registry  *machine.StanRegistry
	batcher   *frontend.Batcher
	admission frontend.Admission
	requests  *frontend.Requests
	responder *responder
}

// Server is the NATS Streaming front end of one account on one node.
type Server struct {
	shared
	sender  sender
	*leader // nil on a node that follows
}

// leader has the components that exist only while the node leads.
type leader struct {
	dispatcher    *dispatcher
	channels      *channels
	heartbeats    *heartbeats
	clients       *clients
	publisher     *publisher
	subscriptions *subscriptions
	importer      *importer
	gate          *gate
	lobby         *lobby
	claimant      *claimant
}

// New returns a Server that follows.
func New(options Options) *Server {
	options.MaxQueued = cmp.Or(options.MaxQueued, frontend.DefaultMaxQueued)
	s := &Server{shared: shared{Options: options, subjects: newSubjects(options.Settings), account: options.Machine.Account(options.Account)}}
	s.batcher = frontend.NewBatcher(frontend.BatcherOptions{
		Owner: s, Queue: options.Queue, Node: options.Node, Machine: options.Machine, Account: options.Account,
		Logger: options.Logger, MaxInFlight: maxInFlight, MaxQueued: options.MaxQueued,
	})
	s.registry, s.admission, s.requests = s.account.Streaming(), s.batcher.Admission(), s.batcher.Requests()
	s.responder = &responder{shared: &s.shared}
	s.sender = sender{shared: &s.shared, reader: frontend.NewReader(options.Node, options.Logger), backlogOf: map[*machine.StanGroup]*backlog{}}
	return s
}

// BeforeClose adds acks and deliveries to the batch that is closing.
func (s *Server) BeforeClose() { s.dispatcher.beforeClose() }

// Lead starts to serve.
func (s *Server) Lead() {
	if s.leader != nil {
		return
	}
	s.batcher.Join()
	l, common := &leader{}, &s.shared
	s.leader = l
	l.dispatcher = &dispatcher{shared: common, states: map[*machine.StanChannel]*deliveryState{}}
	l.channels = &channels{shared: common, dispatcher: l.dispatcher, states: map[*machine.StanChannel]*channelState{}, opening: map[string]*opening{}}
	l.heartbeats = &heartbeats{shared: common, dispatcher: l.dispatcher, states: map[uint64]*heartbeatState{}}
	l.claimant = &claimant{shared: common, channels: l.channels}
	l.clients = &clients{shared: common, dispatcher: l.dispatcher, heartbeats: l.heartbeats, claimant: l.claimant}
	l.publisher = &publisher{shared: common, dispatcher: l.dispatcher, channels: l.channels}
	l.subscriptions = &subscriptions{shared: common, dispatcher: l.dispatcher, channels: l.channels}
	l.importer = &importer{shared: common, channels: l.channels}
	l.gate = &gate{shared: common, serve: s.serve, prepare: l.publisher.prepare}
	l.lobby = &lobby{shared: common, gate: l.gate}

	for _, client := range s.registry.Clients() {
		l.heartbeats.track(client)
	}
	if s.registry.ClientCount() > 0 {
		s.batcher.Builder().StanResend(s.Machine.Stamp() - int64(resendSpan))
	}
	for _, channel := range s.registry.Channels() {
		l.channels.track(channel)
	}
	l.claimant.start()
}

// Follow stops serving.
func (s *Server) Follow() {
	if s.leader == nil {
		return
	}
	s.claimant.stop()
	s.batcher.Leave()
	s.leader = nil
}

// Wants reports whether a subject is one of this front end.
func (s *Server) Wants(subject []byte) bool { return s.subjects.kindOf(subject) != kindOther }

// Handle takes a message of a client. A node that follows drops it. One that has yielded takes only
// claims and imports.
func (s *Server) Handle(m *frontend.Message) {
	if s.leader == nil {
		return
	}
	what := s.subjects.kindOf(m.Subject)
	if s.claimant.yielded && what != kindClaim && what != kindImport {
		return // it has arrived before the subscriptions ended
	}
	if what != kindClaim {
		s.claimant.busy = true
	}
	switch what {
	case kindOther:
	case kindClaim:
		s.claimant.receive(m.Payload)
	case kindAck:
		s.dispatcher.ack(m)
	case kindHeartbeat:
		serial := serialAfter(m.Subject, s.subjects.heartbeat)
		s.heartbeats.answered(serial)
		s.clients.holderAnswered(serial)
	case kindPing:
		s.clients.ping(m)
	case kindConnect:
		s.claimant.send() // another cluster then yields before the client publishes
		s.clients.connect(m)
	case kindSubscribe:
		s.lobby.enter(m)
	default:
		s.gate.pass(what, m)
	}
}

// serve carries out a request that has passed the gate. It returns the opening of a channel if the
// request has to wait for that.
func (s *Server) serve(what kind, m *frontend.Message) *opening {
	switch what {
	case kindPublish:
		return s.publisher.publish(m)
	case kindSubscribe:
		return s.subscriptions.subscribe(m)
	case kindImport:
		return s.importer.handle(m)
	case kindClose:
		s.clients.close(m)
	default:
		s.subscriptions.leave(what, m)
	}
	return nil
}

// Tick sends heartbeats, ends checks of duplicate IDs, expires channels, and starts redeliveries.
func (s *Server) Tick(now int64) {
	s.sender.reader.Trim()
	if s.leader == nil {
		s.sender.dropBacklogs()
		return
	}
	if s.claimant.tick(now); s.claimant.yielded {
		return
	}
	s.heartbeats.tick(now)
	s.clients.tick(now)
	s.channels.tick(now)
	s.dispatcher.tick(now)
	s.sender.tick(now)
}

// Flush proposes what has been collected.
func (s *Server) Flush() {
	if s.leader != nil {
		s.lobby.release()
		s.gate.release()
		s.dispatcher.announce()
		s.batcher.Flush(false)
	}
}

// Wake returns the log's time at which Flush has work, or 0.
func (s *Server) Wake() int64 {
	if s.leader == nil {
		return 0
	}
	at := s.batcher.Wake()
	if next := s.lobby.next; next != 0 && (at == 0 || next < at) {
		return next
	}
	return at
}

// HasDeadline implements frontend.Timed for redeliveries and for probes of a client ID's holder.
func (s *Server) HasDeadline(by int64) bool {
	if s.leader == nil {
		return false
	}
	return len(s.clients.probes) > 0 ||
		slices.ContainsFunc(s.dispatcher.timed, func(state *deliveryState) bool { return state.due != 0 && state.due <= by })
}

// Applied sends the deliveries and the responses of a batch. Deliveries go before the PubAcks of their
// messages, but after the response that created their subscription.
func (s *Server) Applied(index uint64, results *machine.Results) {
	s.sender.send(results, false)
	if s.leader == nil {
		return
	}
	s.batcher.Applied(index, results)
	s.sender.send(results, true)
	for i := range results.Events {
		if e := &results.Events[i]; e.Kind == machine.EventStored {
			s.dispatcher.stored(e.Stream, index)
		}
	}
}

// Barriered is never called, because this front end requests no barrier.
func (s *Server) Barriered(uint64, bool) {}
