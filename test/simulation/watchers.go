package simulation

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// hasWatchers reports whether the run of a seed has ordered consumers. The small seeds have none, because tests
// rely on what their runs come to.
func hasWatchers(seed uint64) bool { return seed > 230 && seed%7 == 1 }

const (
	watchedName = "WATCHED"
	// One of commonStep messages has the common key, and one of rareStep the rare key.
	commonStep, rareStep = 3, 30
)

// watchedFilters has the filter for each step between the sequences of a watcher.
var watchedFilters = map[uint64]string{1: "", commonStep: watchedName + ".0.*", rareStep: watchedName + ".*.0"}

// watchers is a stream that keeps everything, with clients that follow it as the ordered consumers of the official
// clients do. One publisher stores a message at a time.
//
// The rule is that a watcher gets exactly the messages that it has asked for, in order, or an error.
type watchers struct {
	world  *world
	client *client
	acked  uint64 // the last sequence that the publisher knows to be stored
	paused bool   // the publisher waits
	ended  bool   // the publisher has sent its last message
	all    []*watcher
	// restless makes the clients also replace consumers that are well, and begin anew.
	restless bool
	beat     int64             // the interval of heartbeats; a client gives its consumer up after two of them
	steps    map[string]uint64 // watcher.step by inbox
}

// library says how a client replaces a consumer before it has got a message.
type library int

const (
	goPush library = iota // nats.go's watchers begin at sequence 1, and give up after most errors
	goPull                // nats.go repeats its first request
	jsPull                // nats.js begins at the start sequence of the first response, or else at 1
)

// watcher is one client. It creates another consumer when it notices a gap or a silence.
type watcher struct {
	*watchers
	client     *client
	library    library
	step       uint64               // between its sequences
	policy     server.DeliverPolicy // all, new, or by start sequence
	dismissals int                  // times that a member has said that the consumer has ended
	moves      int                  // times that its node has closed its connection
	refusals   int                  // times that it has given up
	created    int                  // consumers so far
	stopped    bool                 // the application has stopped watching
	fromFirst  bool                 // it asks for sequence 1

	// Since the application began to watch.
	began     bool   // the first request has succeeded
	low, high uint64 // the next message is the first one after a sequence in this range
	seen      uint64 // the stream sequence after which the library continues

	// Of the present consumer.
	inbox     *request
	name      string
	confirmed bool   // the response has come; nats.go does not delete the consumer otherwise
	delivered uint64 // the last consumer sequence
	heard     int64  // the time of its last sign of life
}

func newWatchers(w *world) *watchers {
	ws := &watchers{world: w, client: w.newClient(nil), restless: true, beat: 500 * millisecond, steps: map[string]uint64{}}
	if w.allowed != nil {
		w.allowed.MaxStreams++
	}
	w.after(second, func() { w.keepStream(ws.client, &server.StreamConfig{Name: watchedName}) }) // the client is connected by then
	w.after(w.between(0, second), ws.publish)
	for _, home := range append([]*host{nil}, w.hosts...) {
		for _, library := range []library{goPull, goPush} {
			ws.add(home, library, []uint64{1, commonStep}[w.random.IntN(2)], server.DeliverAll)
		}
	}
	return ws
}

// addLatecomers adds watchers that pass over the old messages, and wait long for their first one.
func (ws *watchers) addLatecomers(home *host) []*watcher {
	return []*watcher{
		ws.add(home, goPush, rareStep, server.DeliverNew),
		ws.add(home, goPush, rareStep, server.DeliverByStartSequence),
		ws.add(home, jsPull, rareStep, server.DeliverNew),
	}
}

func (ws *watchers) add(home *host, library library, step uint64, policy server.DeliverPolicy) *watcher {
	w := ws.world
	one := &watcher{watchers: ws, client: w.newClient(home), library: library, step: step, policy: policy}
	ws.all = append(ws.all, one)
	w.after(w.between(0, second), one.watch)
	return one
}

func (ws *watchers) publish() {
	w, seq := ws.world, ws.acked+1
	if ws.paused {
		w.after(10*millisecond, ws.publish)
		return
	}
	last := w.clients.quiet
	header := fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: %d\r\n\r\n", seq)
	w.insist(ws.client, fmt.Sprint(watchedName, ".", seq%commonStep, ".", seq%rareStep), header, fmt.Append(nil, seq), func() {
		ws.acked, ws.ended = seq, last
		if !last {
			w.after(w.often(10*millisecond, 200*millisecond), ws.publish)
		}
	})
}

// watch replaces a consumer that has been silent, and now and then one that is well.
func (one *watcher) watch() {
	w := one.world
	switch {
	case one.stopped:
	case one.inbox == nil, !one.began && w.now-one.inbox.sent > second, w.now-one.heard > 2*one.beat:
		one.create()
	case one.restless && !w.clients.quiet && one.delivered > 0 && w.chance(0.05):
		one.began = one.policy == server.DeliverAll // the others begin anew
		one.create()
	}
	w.after(250*millisecond, one.watch)
}

// addRewinder adds a watcher of new messages that the application stops after a while, to ask for sequence 1.
func (ws *watchers) addRewinder() {
	w := ws.world
	one := ws.add(nil, goPush, rareStep, server.DeliverNew)
	w.after(w.between(second, 5*second), func() {
		if one.began {
			one.stop(one.rewind)
		}
	})
}

// unsubscribe is all that the cluster sees of a closed connection.
func (one *watcher) unsubscribe() {
	delete(one.client.pending, one.inbox.number)
	one.stopped, one.began = true, false
}

// stop deletes the consumer and waits for the response, as nats.go does for the application.
func (one *watcher) stop(done func()) {
	one.unsubscribe()
	call(one.client, "CONSUMER.DELETE."+watchedName+"."+one.name, nil, func(response *server.JSApiConsumerDeleteResponse, ok bool) {
		if ok && (response.Error == nil || response.Error.Code == 404) {
			done()
		} else {
			one.world.after(100*millisecond, func() { one.stop(done) })
		}
	})
}

// rewind begins to watch again, from sequence 1.
func (one *watcher) rewind() {
	one.policy, one.fromFirst, one.stopped, one.inbox = server.DeliverByStartSequence, true, false, nil
	one.create()
}

// subject returns the inbox, which ends with a token like a NUID.
func (one *watcher) subject() string {
	return fmt.Sprintf("%s%d.%022d", inboxPrefix, one.client.number, one.inbox.number)
}

// create replaces the consumer. The requests to delete and to create come in any order.
func (one *watcher) create() {
	w, c := one.world, one.client
	if one.inbox != nil {
		w.trace.note(w.now, "", fmt.Sprintf("%s is replaced after %d ms of silence", one.name, (w.now-one.heard)/millisecond))
		delete(c.pending, one.inbox.number)
		subject := "CONSUMER.DELETE." + watchedName + "." + one.name
		remove := func() { call(c, subject, nil, func(*server.JSApiConsumerDeleteResponse, bool) {}) }
		switch {
		case one.library == goPush && !one.confirmed:
		case w.chance(0.5):
			remove()
		default:
			defer remove()
		}
	}
	inbox := &request{answer: func(m *outgoing) bool { one.receive(m); return false }}
	c.expect(inbox)
	one.created++
	one.inbox, one.confirmed, one.delivered, one.heard = inbox, false, 0, w.now
	one.steps[one.subject()] = one.step

	config := one.nextConfig()
	one.name = config.Name
	low, acked := one.low, one.acked
	body := &server.CreateConsumerRequest{Stream: watchedName, Config: config}
	call(c, "CONSUMER.CREATE."+watchedName+"."+config.Name, body, func(response *server.JSApiConsumerCreateResponse, ok bool) {
		if ok && response.Error != nil {
			w.trace.note(w.now, "", fmt.Sprintf("%s is refused: %v", config.Name, response.Error))
		}
		switch {
		case !ok:
		case response.Error == nil:
			// A request that the next leader serves again finds a consumer that has delivered.
			has := low/one.step + response.Delivered.Consumer + response.NumPending
			if one.policy != server.DeliverNew && has < acked/one.step {
				w.fail("stale: %s begins with %d messages, and %d were acknowledged before", config.Name, has, acked/one.step)
			}
			if one.inbox == inbox {
				one.opened(response.ConsumerInfo)
			}
		case one.inbox == inbox && one.began && one.library == goPush && response.Error.Code != 503:
			one.refusals++
			one.began = false
		}
	})
}

// nextConfig returns the first request of the application, or else what the library asks for in its place.
func (one *watcher) nextConfig() server.ConsumerConfig {
	config := server.ConsumerConfig{
		Name: fmt.Sprint("w", one.client.number, "-", one.created), AckPolicy: server.AckNone, MemoryStorage: true, Replicas: 1,
		FilterSubject: watchedFilters[one.step], DeliverPolicy: one.policy,
	}
	switch one.library {
	case goPush:
		config.DeliverSubject, config.FlowControl, config.Heartbeat, config.MaxDeliver = one.subject(), true, time.Duration(one.beat), 1
	case jsPull:
		config.Name, config.MaxDeliver = config.Name+"_1", 1
	}
	switch {
	case one.began && (one.seen > 0 || one.library != goPull):
		config.DeliverPolicy, config.OptStartSeq = server.DeliverByStartSequence, one.seen+1
		if one.library == goPush { // without a message it has forgotten its start
			one.low, one.high = one.seen, one.seen
		}
	case one.fromFirst:
		one.seen, one.low, one.high, config.OptStartSeq = 0, 0, 0, 1
	case one.policy == server.DeliverAll:
		one.seen, one.low, one.high = 0, 0, 0
	case one.policy == server.DeliverNew:
		one.seen, one.low, one.high = 0, one.acked, math.MaxUint64
	default:
		one.seen, one.low, one.high, config.OptStartSeq = 0, one.acked, one.acked, one.acked+1
	}
	return config
}

func (one *watcher) opened(info *server.ConsumerInfo) {
	one.confirmed = true
	if !one.began {
		one.began, one.high = true, min(one.high, one.acked+1) // one more message may be stored
		if one.library == jsPull {
			one.seen = max(info.Config.OptStartSeq, 1) - 1
		}
	}
	if one.library != goPush {
		one.pull()
	}
}

func (one *watcher) pull() {
	body := fmt.Appendf(nil, `{"batch":1000,"expires":%d,"idle_heartbeat":%d}`, 4*one.beat, one.beat)
	one.world.nats.send(one.client, "$JS.API.CONSUMER.MSG.NEXT."+watchedName+"."+one.name, one.subject(), nil, body)
}

func (one *watcher) receive(m *outgoing) {
	switch status, _, _ := strings.Cut(m.status(), " "); status {
	case "":
		one.take(m)
	case "100":
		last, _ := headerOf(m.header, server.JSLastConsumerSeq)
		if last != fmt.Sprint(one.delivered) {
			one.dismissals++
			one.create()
		}
	case "408":
		one.pull()
	case "409":
		one.dismissals++
		one.create()
	default:
		return // watch replaces the consumer
	}
	one.heard = one.world.now
}

func (one *watcher) take(m *outgoing) {
	seq, number, _ := deliveryNumbers(m.reply)
	if number != one.delivered+1 {
		one.create()
		return
	}
	switch {
	case seq <= one.low:
		one.world.fail("replay: %s gets message %d, and wants those after %d", one.name, seq, one.low)
	case seq%one.step != 0 || seq-one.step > one.high || string(m.payload) != fmt.Sprint(seq):
		one.world.fail("gap: %s gets message %d with the text %q after message %d", one.name, seq, m.payload, one.high)
	}
	one.seen, one.low, one.high, one.delivered = seq, seq, seq, number
}

// lacks reports whether the watcher waits for a message up to a sequence.
func (one *watcher) lacks(seq uint64) bool { return !one.began || one.high/one.step < seq/one.step }

// DisconnectSubscribersOlderThan closes the connections of the watchers whose inboxes match.
func (p *port) DisconnectSubscribersOlderThan(_ time.Duration, matches func(subject string) bool) {
	ws := p.host.world.clients.watchers
	if ws == nil {
		return
	}
	for _, one := range ws.all {
		if c := one.client; c.host == p.host && one.inbox != nil && matches(one.subject()) {
			one.moves++
			c.host = nil
			c.reconnect()
		}
	}
}

// deliveryNumbers reads the reply subject of a delivery.
func deliveryNumbers(reply string) (streamSeq, consumerSeq, pending uint64) {
	token := strings.Split(reply, ".")
	number := func(i int) uint64 {
		n, _ := strconv.ParseUint(token[i], 10, 64) // the caller's check fails with 0
		return n
	}
	return number(5), number(6), number(8)
}

// checkPending compares a delivery of a consumer outside the log with the state of the member that sends it.
func (ws *watchers) checkPending(h *host, to, reply string) {
	m := h.process.member.Machine()
	if m.Consumer(watchedName, strings.Split(reply, ".")[3]) != nil {
		return // the consumer is in the log
	}
	if h.process != ws.world.leader() {
		ws.world.checks.saw("follower served a watcher")
	}
	seq, _, pending := deliveryNumbers(reply)
	if want := (m.Stream(watchedName).LastSeq() - seq) / ws.steps[to]; pending != want {
		ws.world.fail("wrong count: %s says that %d messages follow message %d, and has %d", h.name, pending, seq, want)
	}
}

func (ws *watchers) missing() string {
	if !ws.ended {
		return "the publisher of the watched stream has not ended"
	}
	for _, one := range ws.all {
		if one.lacks(ws.acked) {
			return fmt.Sprintf("%s is at message %d of %d", one.name, one.seen, ws.acked)
		}
	}
	return ""
}
