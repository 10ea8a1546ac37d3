package broker

import (
	"slices"
	"time"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
	"holdfast/node/mqtt/conversion"
	"holdfast/node/mqtt/mosquittoimport"
	"holdfast/node/serving/frontend"
)

// maxDeferredBytes bounds the commands that wait for a later commit.
const maxDeferredBytes = 128 << 10

// leader puts the requests of all hosts into the log. It exists for one tenure.
type leader struct {
	*shared
	since        int64 // the log's time at which it began
	firstTick    uint64
	requests     *frontend.Requests
	respondHere  func(response)
	limits       mqttlog.Limits
	publishing   publishing
	connects     connects
	clocks       clocks
	endedWills   endedWills
	newTopics    newTopics
	converter    *conversion.Converter
	importer     *mosquittoimport.Importer // nil unless an import runs
	foreign      foreignInterest
	state        *machine.MQTTRegistry // that clocks and foreign follow
	command      mqttlog.Command       // being handled
	deferred     []frontend.Message
	deferredSize int
	delayed      map[string]uint64 // the hosts of the deferred updates that wait long, by subject
	syncs        []waitingSync

	earlierConnections uint64 // how many this member's host had numbered before it led

	rights rightsReview

	// The numbers of the last batches with such a command.
	openIn, subscribeIn, retainedIn uint64
}

// waitingSync is the request of a subscriber who has to see the retained messages of a batch.
type waitingSync struct {
	response
	ticket frontend.Ticket
	batch  uint64
}

func newLeader(s *shared, respondHere func(response)) *leader {
	s.batcher.Join()
	l := &leader{shared: s, requests: s.batcher.Requests(), respondHere: respondHere, limits: s.Limits(), endedWills: endedWills{}}
	l.newTopics = newTopics{}
	l.since = s.Node.Now()
	l.firstTick = s.ticks
	l.delayed = map[string]uint64{}
	l.converter = conversion.NewConverter(leaderAdapter{l}, s.conversion, s.batcher, s.ticks)
	l.foreign.shared, s.leadersInterest = s, &l.foreign
	l.foreign.stop()
	l.followRegistry()
	return l
}

func (l *leader) resign() {
	l.batcher.Leave()
	l.importer.Abandon(ErrUnconfirmed)
	l.Router.ListenToPeers(false)
	l.foreign.stop()
	l.leadersInterest = nil
}

// followRegistry starts anew when the account gets its sessions, by the first connect or by a move.
func (l *leader) followRegistry() {
	r := l.registry()
	if r == l.state {
		return
	}
	l.state = r
	l.clocks = clocks{}
	l.rights = rightsReview{}
	l.Router.ListenToPeers(r != nil)
	l.foreign.restart()
	if r == nil {
		return
	}
	for _, s := range r.Sessions() {
		l.clocks.follow(s)
	}
	l.undoAbandonedImport()
}

func (l *leader) handle(m *frontend.Message) {
	c := &l.command
	if err := readCommand(c, m.Reply); err != nil {
		l.Logger.Error("internal error: the MQTT request of a member cannot be decoded; please report this bug", "error", err)
		return
	}
	switch c.Kind {
	case mqttlog.Publish:
		l.publish(c, m)
	case mqttlog.Connect:
		l.connect(c, m)
	case mqttlog.Subscribe:
		l.subscribe(c, m)
	case mqttlog.Convert:
		if c.Step.Action == mqttlog.Claim {
			l.converter.HandleClaim(c)
		} else {
			l.write(c, len(m.Reply))
		}
	case mqttlog.EndSession:
		l.converter.DeleteOriginal(c.ClientID)
		l.write(c, len(m.Reply))
	case mqttlog.Detach:
		l.write(c, len(m.Reply))
		if !c.Has(mqttlog.WithWill) {
			l.noteEndedWill(l.registry().HeldBy(c.From))
			l.connects.forgive(l.registry().HeldBy(c.From))
		}
	case mqttlog.Bridge:
		if c.Bridge.Action == mqttlog.ConfirmRetained {
			l.deferCommand(m, confirmationDelay)
			break
		}
		if c.Bridge.Action == mqttlog.NoteCrossed {
			l.deferCommand(m, frontend.LazyDelay)
			break
		}
		l.write(c, len(m.Reply))
		l.subscribeIn = l.batcher.OpenNumber() // it may add filters
	case mqttlog.Accepted:
		l.connects.noteAccepted(c)
	case mqttlog.Sync:
		l.sync(c)
	case mqttlog.Acks, mqttlog.Recovered:
		if c.Has(mqttlog.Awaited) {
			l.write(c, len(m.Reply))
		} else {
			l.deferCommand(m, frontend.LazyDelay)
		}
	default:
		l.write(c, len(m.Reply))
	}
}

// confirmationDelay lets the confirmation of a bridge's value share the commit of a later reading. The bridge's next connection
// begins with a commit, so only the loss of the leader repeats such a value.
const confirmationDelay = 10 * time.Second

// makeRoom prepares the open batch for a command of that size. The deferred commands go first, because they came first.
func (l *leader) makeRoom(size int) {
	l.batcher.MakeRoom(size + frontend.CommandOverhead)
	l.writeDeferred()
}

// write adds a command to the open batch, which then carries out the current request.
func (l *leader) write(c *mqttlog.Command, size int) {
	l.makeRoom(size)
	l.admission.ChargeDisk(int64(size))
	l.batcher.Builder().MQTT(c)
	l.batcher.Attach()
}

// writeOwn is write for a command that no host has asked for.
func (l *leader) writeOwn(c *mqttlog.Command) {
	l.makeRoom(len(c.ClientID))
	l.batcher.Builder().MQTT(c)
}

// deferCommand keeps a request that nobody waits for, so that it starts no sync of its own.
func (l *leader) deferCommand(m *frontend.Message, delay time.Duration) {
	l.batcher.MakeRoomToDefer()
	l.deferred = append(l.deferred, frontend.CloneMessage(m))
	l.deferredSize += len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Payload)
	l.batcher.Defer(true, false, delay)
	l.batcher.Attach()
	if l.deferredSize > maxDeferredBytes {
		l.writeDeferred()
	}
}

func (l *leader) writeDeferred() {
	var c mqttlog.Command
	for i := range l.deferred {
		m := &l.deferred[i]
		_ = readCommand(&c, m.Reply) // handle has read it before
		if c.Kind == mqttlog.Publish {
			l.writePublish(&c, m, nil)
		} else {
			l.batcher.Builder().MQTT(&c)
		}
	}
	l.batcher.ResolveAcks(len(l.deferred))
	clear(l.deferred)
	clear(l.delayed)
	l.deferred = l.deferred[:0]
	l.deferredSize = 0
}

// respond settles the current request with a response to its host.
func (l *leader) respond(r response) {
	r.index = l.Machine.Applied()
	if r.from.Host == l.Host {
		l.respondHere(r)
		return
	}
	// If the way back is blocked, the connection ends by its timeout.
	if _, returned := l.Node.Return(l.requests.Current(), func() []byte { return r.append(nil) }); returned {
		l.requests.Claim()
		l.Node.SpreadApplied()
	}
}

func (l *leader) refuse(c *mqttlog.Command, cause mqttlog.Cause, detail string) {
	filter := filterKey{c.Subscription.Pattern, c.Subscription.Group}
	l.respond(response{from: c.From, request: c.Request, failure: refused, cause: cause, detail: detail, filter: filter})
}

// open makes sure that the account has its streams and this leader's limits. It reports whether it has the streams now.
func (l *leader) open() bool {
	r := l.registry()
	if l.batcher.Decided(l.openIn) && (!r.IsOpen() || r.Limits != l.limits) {
		l.writeLimits()
	}
	return r.IsOpen()
}

func (l *leader) writeLimits() {
	for range 2 { // each creates one stream
		l.writeOwn(&mqttlog.Command{Kind: mqttlog.Open, Limits: l.limits})
	}
	l.openIn = l.batcher.OpenNumber()
}

func (l *leader) subscribe(c *mqttlog.Command, m *frontend.Message) {
	s := l.registry().HeldBy(c.From)
	c.Rights = l.rightsOf(s, c.Subscription.Pattern)
	size := len(m.Reply) + len(c.Rights)
	bytes := int64(mqttlog.SubscriptionMemory + 2*size)
	use := frontend.ForState
	switch {
	case s.HasFilter(&c.Subscription): // most devices subscribe again at each connect, which adds no memory
		use = frontend.ForPassing
	case !l.fitsSubscriptionShare(bytes, s):
		l.refuse(c, mqttlog.SessionLimit, "")
		return
	case !l.admission.ForClient(frontend.Subscriptions, storedFilterMemory(s)).TakeMemory(bytes, frontend.ForClient):
		l.refuse(c, mqttlog.NoMemory, "")
		return
	}
	if !l.admission.TakeReserve(int64(size), use) {
		l.refuse(c, mqttlog.NoSpace, "")
		return
	}
	l.write(c, size)
	l.subscribeIn = l.batcher.OpenNumber()
}

// sync responds when the retained messages so far are applied, also those that nobody has waited for.
func (l *leader) sync(c *mqttlog.Command) {
	r := response{from: c.From, request: c.Request}
	if l.batcher.Decided(l.retainedIn) {
		l.respond(r)
		return
	}
	l.batcher.Hurry()
	l.syncs = append(l.syncs, waitingSync{response: r, ticket: l.requests.Keep(), batch: l.retainedIn})
}

func (l *leader) applied(index uint64, results *machine.Results) {
	l.batcher.Applied(index, results)
	l.newTopics.forgetOld(l.batcher)
	done := 0
	for ; done < len(l.syncs) && l.batcher.Decided(l.syncs[done].batch); done++ {
		s := &l.syncs[done]
		l.requests.Resume(s.ticket, nil, func() { l.respond(s.response) })
	}
	l.syncs = slices.Delete(l.syncs, 0, done)
	l.connects.mayProceed = true
	if len(results.Events) > 0 {
		l.followRegistry()
	}
	if slices.ContainsFunc(results.MQTT, func(e machine.MQTTEvent) bool { return e.Account == l.Account }) {
		l.Node.SpreadApplied() // the other hosts respond and deliver only when they have applied the entry
	}
}

func (l *leader) observe(e *machine.MQTTEvent) {
	if e.Kind == mqttlog.Connected {
		l.reviewSession(e.Session)
	}
	switch e.Kind {
	case mqttlog.Connected, mqttlog.Rescheduled, mqttlog.Ended:
		l.clocks.follow(e.Session)
	}
	l.foreign.observe(e)
}

func (l *leader) tick() {
	l.converter.Tick(l.ticks)
	l.importer.Tick()
	l.connects.mayProceed = true
	if len(l.fedSubjects) > 0 && !l.registry().IsOpen() { // the sources wait for that
		l.open()
	}
	if l.state == nil {
		return
	}
	l.foreign.tick()
	if l.ticks%ticksPerSecond != 0 {
		return
	}
	l.followLimits()
	if l.state.SessionCount() > 0 || l.state.RetainedCount() > 0 { // the limits apply to both; they also convert the queues of level 8
		l.open()
	}
	l.endSilentHosts()
	l.connects.forgetOld(l.batcher, l.ticks)
	l.publishing.forgetOld(l.ticks)
	l.endedWills.forgetOld(l.batcher)
}

// followLimits takes the present limits, unless they differ only by the drift of a measured size.
func (l *leader) followLimits() {
	if !l.batcher.Decided(l.openIn) {
		return // Options.Limits would still keep the old ones
	}
	differsBy := func(share, a, b uint64) bool { return max(a, b)-min(a, b) > max(a, b)/share }
	differs := func(a, b uint64) bool { return differsBy(8, a, b) }
	now, old := l.Limits(), l.limits
	forAll := differs(now.Messages, old.Messages) || differs(now.Bytes, old.Bytes) || differs(now.Memory, old.Memory)
	forOne := differs(now.SessionMessages, old.SessionMessages) || differs(now.SessionBytes, old.SessionBytes)
	isOtherSetting := now.AreShared() && now.SessionMessages != old.SessionMessages
	// On a RAM disk, an error of an eighth would take all the memory that long queues must leave free.
	nearsEndOfRAM := now.Bytes < now.SessionBytes && l.state.QueuedBytes() > old.Bytes/2 && differsBy(32, now.Bytes, old.Bytes)
	if forAll || forOne || isOtherSetting || nearsEndOfRAM {
		l.limits = now
	}
}

func (l *leader) flush() {
	l.converter.Flush()
	l.importer.Flush()
	l.resumeConnects()
	l.reviewRights()
	l.runClocks()
	l.foreign.catchUp()
	l.shareOtherCommits()
	l.batcher.Flush(false)
}

func (l *leader) wake() int64 {
	if len(l.foreign.outdated) > 0 || l.converter.HasWork() || l.importer.HasWork() || l.hasRightsToReview() {
		return l.Node.Now()
	}
	at := l.batcher.Wake()
	if due := l.nextDue(); due != 0 && (at == 0 || due < at) {
		return due
	}
	return at
}

func (l *leader) busy() bool {
	due := l.nextDue()
	return !l.batcher.Decided(l.batcher.Newest()) || (due != 0 && due <= l.Node.Now())
}

// isOwnConnection reports whether a connection has begun at this member while it leads.
func (l *leader) isOwnConnection(id mqttlog.Connection) bool {
	return id.Host == l.Host && id.Number > l.earlierConnections
}
