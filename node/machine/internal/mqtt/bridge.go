package mqtt

import (
	"maps"
	"math"
	"slices"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/topictree"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// A bridge is a session that never expires, has no limit of its own, and loses its messages last.
//
// A delivery keeps its number until it is acknowledged, also between connections. So the dead letters, and the messages of a topic
// that the far side refuses, simply stay in the window. The leader enlarges the window by their number, so that the others pass.

// bridgeWindowShare is the part of the queues' memory for MaxBridgeWindow. A delivery is much larger than an
// entry of a list. Without this bound, a far side that refuses everything would make the backlog push itself out.
const bridgeWindowShare = 8

// Bridge is the state that only the session of a bridge has.
type Bridge struct {
	mqttlog.BridgeDefinition
	Former  []mqttlog.Route // were in Out, and the queue may still have their messages
	Far     mqttlog.FarSession
	Resumed uint64 // see mqttlog.ResumeBridge
	// lastRetained is the last retained message at the end of the last connection. No queue gets the later ones with QoS 0.
	lastRetained uint64

	// The rest is zero below feature.ReconciledBridges.

	// Unconfirmed has the sequences of the outgoing retained values that the far side may lack. It is nil unless they are tracked.
	Unconfirmed  map[uint64]bool
	givenUp      map[uint64]bool            // the tracked values that the operator has discarded
	LastRepeated uint64                     // the sequence of the last confirmed value that was queued again
	Held         map[string]mqttlog.Refusal // by subject
	sifted       uint64                     // the order up to which the spans were searched for messages of held topics
	crossed      crossedTopics
}

// IsBridge is also true for an imported backlog, whose session has no Bridge until it is defined.
func (q *queue) IsBridge() bool {
	if q.session == nil || !q.registry.shares() {
		return false
	}
	_, isBridge := mqttlog.BridgeName(q.session.ClientID)
	return isBridge
}

// Bridges returns the sessions that have a Bridge, the oldest first. The caller must not change the list. r may be nil.
func (r *Registry) Bridges() []*Session {
	if r == nil {
		return nil
	}
	return r.bridges
}

// maxMessages returns the bound of this queue under some limits.
func (q *queue) maxMessages(limits *mqttlog.Limits) uint64 {
	if q.IsBridge() {
		return math.MaxInt64
	}
	return limits.SessionMessages
}

// MaxBridgeWindow returns the number of unfinished deliveries in a row at which the window of a bridge takes no message.
func (r *Registry) MaxBridgeWindow() int {
	return int(max(r.Limits.Memory/bridgeWindowShare/privateMemory, leastWindow))
}

// LastNumber returns the number of the newest delivery. Those of a bridge have no gaps.
func (s *Session) LastNumber() uint64 { return s.lastNumber }

// Refusal returns the reason code for which a delivery of a bridge is a dead letter, or 0.
func (d *Delivery) Refusal() byte { return byte(d.declined) }

// asRestored returns a copy, because a line may share the filters.
func asRestored(filters []mqttlog.Route) []mqttlog.Route {
	filters = slices.Clone(filters)
	for i := range filters {
		filters[i].QoS = mqttlog.Restored
	}
	return filters
}

func (r *Registry) applyToBridge(c *mqttlog.Command) mqttlog.Outcome {
	s, step := r.sessions[c.ClientID], c.Bridge
	if step.Action == mqttlog.DefineBridge && r.shares() {
		s = r.defineBridge(c.ClientID, &step.Definition)
	}
	if s == nil || s.Bridge == nil {
		return mqttlog.NotFound
	}
	switch step.Action {
	case mqttlog.ResumeBridge:
		if step.Number != s.Bridge.Resumed && r.all.Level() >= feature.RestoredBridges {
			s.Bridge.Far.Filters = asRestored(s.Bridge.Far.Filters)
		}
		s.Bridge.Resumed = step.Number
		s.Bridge.Far.InDoubt = true
	case mqttlog.NoteFarSession:
		s.Bridge.Far = step.Far
	case mqttlog.ReplayRetained:
		for _, sub := range s.Subscriptions {
			r.replayForBridge(s, r.RetainedMatching(sub.Pattern))
		}
	case mqttlog.TrackRetained:
		r.trackRetained(s, step.Number != 0)
	case mqttlog.QueueRetained, mqttlog.RepeatRetained:
		r.queueValue(s, step.Number, step.Action == mqttlog.RepeatRetained)
	case mqttlog.ConfirmRetained:
		delete(s.Bridge.Unconfirmed, step.Number)
	case mqttlog.NoteCrossed:
		s.noteCrossed([]byte(step.Subject), step.Number, false)
	case mqttlog.ForgetCrossed:
		s.forgetCrossed()
	case mqttlog.HoldTopic:
		s.Bridge.hold(step.Subject, mqttlog.Refusal{Reason: step.Reason, ClosesConnection: step.Number != 0})
	case mqttlog.ReleaseTopic:
		delete(s.Bridge.Held, step.Subject)
	case mqttlog.DiscardRefused:
		r.interrupt(s)
		s.discardRefused()
	case mqttlog.ResizeWindow:
		s.windowLimit = int(min(step.Number, math.MaxInt32))
	case mqttlog.KeepLetter:
		if at, found := s.find(step.Number); found {
			s.window[at].declined = uint16(step.Reason)
		}
	case mqttlog.ResendLetters:
		r.interrupt(s)
		for i := range s.window {
			s.window[i].declined = 0
		}
	case mqttlog.DiscardLetters:
		r.interrupt(s)
		s.discardLetters(step.Number)
	}
	s.touch()
	r.fill(s)
	r.enforceTotals()
	return mqttlog.Done
}

// interrupt ends the connection of a bridge, so that the next one begins from the new state.
func (r *Registry) interrupt(s *Session) {
	if s.Connected {
		r.detach(s, s.lastNumber)
	}
}

func (s *Session) discardLetters(last uint64) {
	isDiscarded := func(d Delivery) bool { return d.Refusal() != 0 && d.Number <= last }
	for i := range s.window {
		if isDiscarded(s.window[i]) {
			s.Bridge.giveUp(s.valueOf(&s.window[i]))
			s.letGo(&s.window[i])
		}
	}
	s.window = slices.DeleteFunc(s.window, isDiscarded)
}

func (r *Registry) defineBridge(clientID string, next *mqttlog.BridgeDefinition) *Session {
	s := r.sessions[clientID]
	if s == nil {
		s = r.newSession(clientID, uint64(r.all.now))
		s.Since = r.all.now
	}
	if s.Bridge == nil {
		r.addBridge(s, &Bridge{})
	}
	s.Durable = true
	s.Expiry = mqttlog.NeverExpires
	s.measure()
	r.interrupt(s)

	b := s.Bridge
	isOutdated := func(old mqttlog.Route) bool {
		return s.Messages() == 0 || mqttlog.FindRoute(next.Out, old.Pattern) >= 0
	}
	b.Former = slices.DeleteFunc(slices.Concat(b.Out, b.Former), isOutdated)
	for _, sub := range slices.Clone(s.Subscriptions) {
		if mqttlog.FindRoute(next.Out, sub.Pattern) < 0 {
			r.unsubscribe(s, &sub.Subscription)
		}
	}
	for _, route := range next.Out {
		options := mqttlog.Subscription{Pattern: route.Pattern, QoS: min(route.QoS, 1), RetainAsPublished: true}
		r.subscribe(s, &mqttlog.Command{Subscription: options})
		if !slices.Contains(b.Out, route) {
			r.replayForBridge(s, r.RetainedMatching(route.Pattern))
		}
	}
	maps.DeleteFunc(b.Unconfirmed, func(seq uint64, _ bool) bool { return !s.sendsOut(r.publishedSubject(Place{r.RetainedStream, seq})) })
	b.Far.InDoubt = b.Far.InDoubt || b.RemoteID != next.RemoteID
	b.BridgeDefinition = *next
	return s
}

func (r *Registry) addBridge(s *Session, b *Bridge) {
	s.Bridge = b
	at := 0
	for at < len(r.bridges) && r.bridges[at].serial < s.serial {
		at++
	}
	r.bridges = slices.Insert(r.bridges, at, s)
}

// replayForBridge queues those of some retained messages that the queue lacks. Tracked values wait for the leader instead.
func (r *Registry) replayForBridge(s *Session, retained []mqttlog.Retained) {
	for _, one := range retained {
		if s.Bridge.givenUp[one.Seq] {
			continue
		}
		if s.Bridge.Unconfirmed != nil {
			s.Bridge.Unconfirmed[one.Seq] = true
			continue
		}
		m := r.hold(Place{r.RetainedStream, one.Seq})
		if !slices.Contains(m.holders, &s.queue) {
			s.push(Delivery{QoS: 1, Retain: true}, m)
		}
	}
}

// CountUnqueued counts a message of a stream that feeds no session, for each bridge that should keep it. The message was
// published on one of the subjects, which may have wildcards. A connected bridge counts it too, because its line may be dead.
func (r *Registry) CountUnqueued(subjects []string) {
	shouldKeep := func(route mqttlog.Route) bool {
		return route.QoS > 0 && slices.ContainsFunc(subjects, func(subject string) bool {
			return topictree.Overlap(route.Pattern, subject) && !(natsmap.IsWild(route.Pattern) && r.isHidden(subject))
		})
	}
	for _, s := range r.bridges {
		if slices.ContainsFunc(s.Bridge.Out, shouldKeep) {
			s.countLoss(mqttlog.Unqueued)
		}
	}
}

// attachBridge queues the retained messages with QoS 0 that have changed during the bridge's absence.
func (r *Registry) attachBridge(s *Session) {
	if s.Bridge.Unconfirmed != nil {
		return
	}
	for _, sub := range s.Subscriptions {
		hasCrossed := func(one mqttlog.Retained) bool { return min(one.QoS, sub.QoS) > 0 || one.Seq <= s.Bridge.lastRetained }
		r.replayForBridge(s, slices.DeleteFunc(r.RetainedMatching(sub.Pattern), hasCrossed))
	}
}

// detachBridge takes the place of takeBack.
func (r *Registry) detachBridge(s *Session) {
	if r.IsOpen() {
		s.Bridge.lastRetained = r.LastRetained()
	}
	for i := range s.window {
		if d := &s.window[i]; d.lostBy != 0 {
			s.countLoss(d.lostBy)
			d.lostBy = 0
		}
	}
}

// beforeBridges returns the queues that lose messages before a bridge does, or else the bridges. The few messages in flight to
// a connected client would free next to nothing.
func beforeBridges(queues []*queue, limit uint64, of func(space) uint64) []*queue {
	const negligible = 1024
	bridges := slices.DeleteFunc(slices.Clone(queues), func(q *queue) bool { return !q.IsBridge() })
	if len(bridges) == 0 {
		return queues
	}
	var ofBridges uint64
	for _, q := range bridges {
		ofBridges += of(q.backlog())
	}
	others := slices.DeleteFunc(slices.Clone(queues), func(q *queue) bool {
		return q.IsBridge() || (ofBridges > limit/2 && q.isConnected() && of(q.backlog()) <= limit/negligible)
	})
	if len(others) == 0 {
		return bridges
	}
	return others
}

// OldestWaiting returns the log's time of a bridge's oldest message, or 0. Dead letters and replayed retained messages do not count.
func (s *Session) OldestWaiting() (timestamp int64) {
	r := s.registry
	counts := func(d Delivery) bool {
		return d.HasMessage() && d.Refusal() == 0 && d.Place().Stream != r.RetainedStream
	}
	for _, list := range [...][]Delivery{s.window, s.waiting} {
		if i := slices.IndexFunc(list, counts); i >= 0 {
			return r.all.streams.Messages(list[i].Place().Stream).LogTime(list[i].Place().Seq)
		}
	}
	if len(s.spans) == 0 {
		return 0
	}
	b, i := s.spans[0].list.first(s.spans[0].next)
	return r.all.streams.Messages(b.track.stream).LogTime(b.seqAt(i))
}

// Headroom returns how many more backlogs of this size fit into the free space of the queues. The queue must have a message.
func (s *Session) Headroom() float64 {
	own, used, limits := s.backlog(), s.registry.used(), &s.registry.Limits
	times := func(limit, used, own uint64) float64 { return float64(limit-min(used, limit)) / float64(max(own, 1)) }
	return min(times(limits.Memory, used.memory, own.memory), times(limits.Bytes, used.bytes, own.bytes))
}

func (b *Bridge) encode(dst []byte) []byte {
	dst = mqttlog.AppendRoutes(b.BridgeDefinition.Append(dst), b.Former)
	return appendNumbers(b.Far.Append(dst), b.Resumed, b.lastRetained)
}

func readBridge(in *protocol.Reader) *Bridge {
	b := &Bridge{}
	b.BridgeDefinition.Read(in)
	b.Former = mqttlog.ReadRoutes(in)
	b.Far.Read(in)
	b.Resumed = in.Uvarint()
	b.lastRetained = in.Uvarint()
	return b
}

// isReconciled reports whether the bridge has any state of feature.ReconciledBridges. b may be nil.
func (b *Bridge) isReconciled() bool {
	return b != nil && (b.Unconfirmed != nil || len(b.Held) > 0 || b.LastRepeated+b.sifted+b.crossed.lastOrder > 0)
}

func (b *Bridge) appendReconciled(dst []byte) []byte {
	dst = appendNumbers(dst, b.LastRepeated, b.sifted, uint64(len(b.Held)))
	for _, subject := range slices.Sorted(maps.Keys(b.Held)) {
		dst = append(appendTexts(dst, subject), b.Held[subject].Reason)
		dst = command.AppendFlag(dst, b.Held[subject].ClosesConnection)
	}
	dst = b.crossed.append(dst)
	// The number of sets precedes them.
	switch {
	case b.Unconfirmed == nil:
		return append(dst, 0)
	case len(b.givenUp) == 0:
		return appendValueSet(append(dst, 1), b.Unconfirmed)
	}
	return appendValueSet(appendValueSet(append(dst, 2), b.Unconfirmed), b.givenUp)
}

func appendValueSet(dst []byte, set map[uint64]bool) []byte {
	dst = appendNumbers(dst, uint64(len(set)))
	var previous uint64
	for _, seq := range slices.Sorted(maps.Keys(set)) {
		dst = appendNumbers(dst, seq-previous)
		previous = seq
	}
	return dst
}

func (b *Bridge) readReconciled(in *protocol.Reader) {
	b.LastRepeated = in.Uvarint()
	sifted := in.Uvarint()
	each(in, func() {
		b.hold(command.ReadText(in), mqttlog.Refusal{Reason: in.Byte(), ClosesConnection: in.Byte() != 0})
	})
	b.sifted = sifted
	b.crossed.read(in)
	sets := in.Byte()
	if sets > 0 {
		b.Unconfirmed = readValueSet(in)
	}
	if sets > 1 {
		b.givenUp = readValueSet(in)
	}
}

func readValueSet(in *protocol.Reader) map[uint64]bool {
	set := map[uint64]bool{}
	var seq uint64
	each(in, func() {
		seq += in.Uvarint()
		set[seq] = true
	})
	return set
}
