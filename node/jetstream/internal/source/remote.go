package source

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

const (
	// OriginSilence is how long an origin may be silent. It has to send a heartbeat every
	// originHeartbeat. On a slow link the first message may take longer, so the allowed silence
	// doubles each time that none came, up to maxSilence. It keeps that value until another member
	// leads, so a quiet source then takes longer to notice that its consumer is gone.
	OriginSilence   = int64(10 * time.Second)
	maxSilence      = 16 * OriginSilence
	originHeartbeat = time.Second
	// A consumer that the configuration names may have a longer heartbeat. It may miss so many of them.
	missedHeartbeats = 3
	// A request for a consumer times out after CreateTimeout, and a request to reset one after
	// resetTimeout.
	CreateTimeout = int64(30 * time.Second)
	resetTimeout  = int64(5 * time.Second)
	// A request without a known subscriber, as before a leaf node has connected, is repeated after
	// noInterestTimeout. The delay grows with each failure.
	noInterestTimeout = int64(500 * time.Millisecond)
	// Two requests are at least requestPause apart. The pause grows with each failure, up to
	// maxRequestPause.
	requestPause    = int64(2 * time.Second)
	maxRequestPause = int64(30 * time.Second)
	// StalledThreshold is how many consecutive heartbeats may report a missing flow control response
	// before the fetcher reports that it is stuck.
	StalledThreshold = 3
	// maxFlowResponses bounds the flow control responses that wait for the log. An origin asks for
	// a few dozen at a time at most.
	maxFlowResponses = 1000
)

// remote is the state of a fetcher that reaches its origin through the JetStream API. The origin is in
// another cluster, domain or account, or it is a stream of this account that needs a consumer to keep
// its messages. The fetcher uses a consumer with flow control, as nats-server does between its
// streams, or the consumer that the configuration names.
type remote struct {
	local bool   // the API is that of this front end
	name  string // see sourcingName
	state remoteState

	inbox   string // subject of the response
	deliver string // subject of the deliveries
	level   int    // API level that the request asks for, 0 for none
	plain   bool   // the origin does not support sourcing consumers

	consumer    string // its name in the reply subjects of its deliveries
	consumerSeq uint64 // of the last delivery
	streamSeq   uint64
	countedSeq  uint64 // stream sequence of the delivery that consumerSeq counts

	requestedAt, retryAt int64
	fails                int
	unheard              bool  // the request had no known subscriber
	silence              int64 // how long the origin may be silent
	heartbeat            int64 // interval of the consumer in nanoseconds
	silent               bool  // nothing has arrived since the response
	flowResponses        []flowResponse
	stalled              string // subject of the flow control response that heartbeats ask for
	stalls               int
	line                 lineWatch
	guard                originGuard
}

type remoteState uint8

const (
	remoteIdle remoteState = iota
	remoteAsking
	remoteFollowing
)

// flowResponse is a response to flow control. It is due once all earlier messages are in the log,
// because it may allow the origin to drop them.
type flowResponse struct {
	reply                  string
	after                  int // proposals that have to be applied first
	consumerSeq, streamSeq uint64
}

// remoteDue reports whether a timeout or a retry is due.
func (f *fetcher) remoteDue(now int64) bool {
	r := f.remote
	switch r.state {
	case remoteAsking:
		timeout := CreateTimeout
		if f.source.Consumer != nil {
			timeout = resetTimeout
		}
		if r.unheard {
			timeout = min(timeout, noInterestTimeout*int64(1+r.fails))
		}
		return now-r.requestedAt > timeout
	case remoteFollowing:
		return now-f.heard > max(r.silence, missedHeartbeats*r.heartbeat)
	}
	return now >= r.retryAt
}

// advanceRemote asks for a consumer, unless the fetcher has one that works.
func (f *fetcher) advanceRemote(now int64) {
	r := f.remote
	f.sendFlowResponses()
	if f.needsHoldTime() {
		f.proposeHold(f.hold(), 0)
	}
	f.dropOutdated(now)
	if f.remoteDue(now) && r.state != remoteIdle {
		if r.state == remoteAsking {
			r.fails++
			f.err = f.setupFailed(errNoResponse)
		} else {
			f.progress.fail(lostContact, now)
		}
		if r.silent {
			r.silence = min(2*r.silence, maxSilence)
		}
		f.broken = true
	}
	if !f.broken || f.inFlight > 0 {
		return
	}
	if r.state != remoteIdle {
		pause := min(requestPause*int64(1+r.fails), maxRequestPause)
		if r.unheard {
			pause = 0 // the timeout has served as the pause
		}
		f.failComparison()
		f.search = nil
		f.endRemote()
		r.retryAt = max(r.requestedAt+pause, f.retryAt, f.progress.resumeAt)
	}
	if f.waitsForNextDay(now) {
		return
	}
	if now >= r.retryAt && f.retryAt <= now && f.set.Admission.HasDiskFor(f.stream) && !f.set.Admission.MemoryFull(f.stream) && !f.set.Incomplete(f.stream) {
		f.retryAt = 0
		f.requestConsumer(now)
	}
}

// endRemote forgets the consumer. If that consumer was working, the origin may have been upgraded
// since, so the next request asks for the highest API level again.
func (f *fetcher) endRemote() {
	r := f.remote
	f.stopReceiving(r.inbox)
	f.stopReceiving(r.deliver)
	level, plain := r.level, r.plain
	if r.state == remoteFollowing {
		level, plain = 0, false
	}
	*r = remote{
		local: r.local, name: r.name, silence: r.silence, level: level, plain: plain,
		requestedAt: r.requestedAt, retryAt: r.retryAt, fails: r.fails,
	}
}

// receiveOn routes the messages of a subject to the fetcher.
func (f *fetcher) receiveOn(subject string) {
	f.set.inboxes[subject] = f
	if f.remote.local {
		f.set.consumers.RecheckInterest(subject)
	} else {
		f.set.Bus.Subscribe(subject, "")
	}
}

// stopReceiving undoes receiveOn. The subject may be empty.
func (f *fetcher) stopReceiving(subject string) {
	if subject == "" || f.set.inboxes[subject] != f {
		return
	}
	delete(f.set.inboxes, subject)
	if f.remote.local {
		f.set.consumers.RecheckInterest(subject)
	} else {
		f.set.Bus.Unsubscribe(subject, "")
	}
}

// requestConsumer asks the origin's API for a consumer that starts at the fetcher's position.
func (f *fetcher) requestConsumer(now int64) {
	r := f.remote
	f.broken, f.hasBoundHold = false, false
	f.previous = f.stream.MirrorPosition()
	if f.name != "" {
		taken, identity := f.stream.Taken(f.name)
		f.again = f.again && (taken == 0 || identity != f.identity)
		if f.again {
			taken = 0
		} else if taken > 0 {
			f.identity = identity
		}
		f.previous = taken
	} else {
		f.identity = f.mirrored()
	}
	f.next = f.previous + 1
	r.state, r.requestedAt = remoteAsking, now
	r.streamSeq, r.consumerSeq, r.consumer = f.previous, 0, ""
	if r.level == 0 && !r.plain {
		r.level = 4
		if f.name != "" {
			r.level = 5
		}
	}
	if f.comparison.step != notComparing {
		f.requestCreation(nil, f.comparisonRequest())
	} else if c := f.source.Consumer; c != nil {
		r.deliver = c.DeliverSubject
		header, body := f.resetRequest()
		f.requestOrigin("CONSUMER.RESET."+f.source.Name+"."+c.Name, c.Name, header, body)
	} else {
		f.requestCreation(f.withReceipt(f.requestHeader()), f.sourcingRequest())
	}
}

// resetRequest returns the next request to reset the consumer that the configuration names.
func (f *fetcher) resetRequest() (header, body []byte) {
	switch {
	case f.hold() == machine.HoldUnread:
		return floorHeader(), nil
	case f.search != nil:
		return f.search.questionHeader(), nil
	}
	return f.requestHeader(), f.resetBody()
}

// requestCreation asks the origin's API to create a consumer.
func (f *fetcher) requestCreation(header []byte, request *server.CreateConsumerRequest) {
	f.remote.deliver = request.Config.DeliverSubject
	subject := "CONSUMER.CREATE." + f.source.Name
	if filter := request.Config.FilterSubject; filter != "" {
		subject += "." + request.Config.Name + "." + filter
	}
	f.addTerms(originSubject(f.source, subject), request.Config.Metadata)
	body, err := json.Marshal(request)
	if err != nil {
		f.set.Logger.Error("request for a sourcing consumer cannot be encoded", "stream", f.stream.Name(), "error", err)
		return
	}
	f.requestOrigin(subject, request.Config.Name, header, body)
}

// requestOrigin sends a request about a consumer to the origin's API. Even without known interest, the request may
// reach a subscriber behind a gateway.
func (f *fetcher) requestOrigin(name, consumer string, header, body []byte) {
	f.remote.inbox = f.replySubject(consumer)
	f.receiveOn(f.remote.inbox)
	subject := originSubject(f.source, name)
	f.remote.line.request = subject
	f.remote.unheard = !f.remote.local && !f.set.Bus.Interest(subject)
	f.sendToOrigin(subject, f.remote.inbox, header, body)
}

// replySubject returns a new subject for the response to a request to the origin. Its scoped form names the
// consumer, so that a leaf connection can permit the responses for one copy (infoReplySubject of the NATS server).
func (f *fetcher) replySubject(consumer string) string {
	prefix := "$JSC.R."
	if link, ok := sitelink.CopyOfSource(f.source); ok && f.set.Domain != "" {
		prefix = link.ReplyPrefix(f.set.Domain)
	} else if f.set.ScopedRequests {
		prefix += wire.Scope(f.set.Domain, f.set.AccountName) + "." + f.source.Name + "." + consumer + "."
	}
	return prefix + wire.RandomName(f.set.Random, 8)
}

// originSubject returns the subject of a request to the origin's API.
func originSubject(source *server.StreamSource, name string) string {
	if source.External == nil {
		return wire.APIPrefix + name
	}
	return strings.ReplaceAll(source.External.ApiPrefix+"."+name, "..", ".")
}

// sourcingRequest builds the consumer request that nats-server uses between its streams.
func (f *fetcher) sourcingRequest() *server.CreateConsumerRequest {
	kind, letter, prefix := "src", ".S.", "$JS"
	if f.name == "" {
		kind, letter = "mirror", ".M."
	}
	if external := f.source.External; external != nil && external.DeliverPrefix != "" {
		prefix = external.DeliverPrefix
	}
	metadata := map[string]string{"_nats." + kind + ".stream": f.stream.Name(), "_nats." + kind + ".acc": f.set.AccountName}
	if f.set.Domain != "" {
		metadata["_nats."+kind+".Domain"] = f.set.Domain
	}
	config := server.ConsumerConfig{
		Name:              f.remote.name,
		DeliverSubject:    strings.ReplaceAll(prefix+letter+wire.RandomName(f.set.Random, 8), "..", "."),
		AckPolicy:         server.AckNone,
		AckWait:           22 * time.Hour,
		MaxDeliver:        1,
		Heartbeat:         originHeartbeat,
		FlowControl:       true,
		Direct:            true,
		Sourcing:          !f.remote.plain,
		InactiveThreshold: time.Duration(f.remote.silence),
		Metadata:          metadata,
	}
	if f.remote.plain {
		config.Name += "_" + wire.RandomName(f.set.Random, 8)
	}
	switch at := f.startTime(); {
	case f.next > 1:
		config.DeliverPolicy, config.OptStartSeq = server.DeliverByStartSequence, f.next
	case f.source.OptStartSeq > 0:
		config.DeliverPolicy, config.OptStartSeq = server.DeliverByStartSequence, f.source.OptStartSeq
	case at != nil:
		config.DeliverPolicy, config.OptStartTime = server.DeliverByStartTime, at
	}
	config.FilterSubject = f.source.FilterSubject
	if len(f.source.SubjectTransforms) == 1 {
		config.FilterSubject = f.filters[0]
	} else if len(f.source.SubjectTransforms) > 1 {
		config.FilterSubjects = f.filters
	}
	return &server.CreateConsumerRequest{Stream: f.source.Name, Config: config}
}

// sourcingName returns the name of the consumer. Every leader computes the same name, so a request
// replaces the consumer of the previous one. The name is empty if the configuration names a consumer.
func (f *fetcher) sourcingName() string {
	if f.source.Consumer != nil {
		return ""
	}
	who := []string{f.stream.Name(), wire.AccountName(f.stream.FirstAccount().Name())}
	if f.set.Domain != "" {
		who = append(who, f.set.Domain)
	}
	if f.name == "" {
		return "JS_MIRROR_" + machine.ConsumerHash(who...)
	}
	same := 0
	for _, source := range f.stream.Config().Sources {
		if source.Name == f.source.Name {
			same++
		}
	}
	if same > 1 {
		who = []string{machine.ConsumerHash(who...), f.name}
	}
	return "JS_SRC_" + machine.ConsumerHash(who...)
}

// deleteOrphans deletes the consumers that the closed fetchers of a stream left at their origins,
// unless another fetcher has taken one over. They stay while another fetcher of the same origin still
// waits for its own consumer, because an interest stream drops the messages that no consumer needs.
func (fs *Set) deleteOrphans(s *machine.Stream) {
	if len(fs.left) == 0 {
		return
	}
	taken, asking := make(map[string]*fetcher), make(map[string]bool)
	for _, f := range fs.of[s.Incarnation()] {
		if f.remote == nil {
			continue
		}
		taken[f.deletion()] = f
		if f.remote.state != remoteFollowing {
			asking[originSubject(f.source, f.source.Name)] = true
		}
	}
	fs.left = slices.DeleteFunc(fs.left, func(old *fetcher) bool {
		subject := old.deletion()
		switch {
		case old.stream != s:
			return false
		case taken[subject] != nil:
			taken[subject].takeOver(old)
			return true
		case asking[originSubject(old.source, old.source.Name)]:
			return false
		}
		if !old.remote.local && !fs.Bus.Interest(subject) {
			old.warnOfConsumer()
		}
		reply := ""
		if !old.remote.local {
			// Nothing reads the response. But without a reply subject the NATS server takes the
			// request for a response, and does not pass it to an imported API.
			reply = old.replySubject(old.remote.name)
		}
		old.sendToOrigin(subject, reply, old.withReceipt(nil), nil)
		return true
	})
}

// deletion returns the subject of the request that deletes the fetcher's consumer.
func (f *fetcher) deletion() string {
	return originSubject(f.source, "CONSUMER.DELETE."+f.source.Name+"."+f.remote.name)
}

// warnOfConsumer logs that the fetcher's consumer may remain at the origin.
func (f *fetcher) warnOfConsumer() {
	f.set.Logger.Warn("the consumer of a removed source may remain at the origin, which retains messages for it; delete it there if it is listed",
		"stream", f.stream.Name(), "source", f.source.Name, "consumer", f.remote.name)
}

// setupFailed returns the error that the stream's info shows.
func (f *fetcher) setupFailed(err error) *server.ApiError {
	if f.name == "" {
		return server.NewJSMirrorConsumerSetupFailedError(err)
	}
	return server.NewJSSourceConsumerSetupFailedError(err)
}
