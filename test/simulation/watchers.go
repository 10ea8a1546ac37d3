package simulation

import (
	"fmt"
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
	watchedKeys = 3
	// watchBeat is the interval of heartbeats. A client gives its consumer up after two of them.
	watchBeat = 500 * millisecond
)

// watchers is a stream that keeps everything, with clients that follow it as the ordered consumers of the official
// clients do. One publisher stores a message at a time, and the message with sequence n has the key n % watchedKeys.
type watchers struct {
	world  *world
	client *client
	acked  uint64 // the last sequence that the publisher knows to be stored
	ended  bool   // the publisher has sent its last message
	all    []*watcher
	// restless makes the clients also replace consumers that are well.
	restless bool
	steps    map[string]uint64 // watcher.step by inbox
}

// watcher is one client. It creates another consumer when it notices a gap or a silence.
type watcher struct {
	*watchers
	client     *client
	push       bool
	step       uint64 // between its sequences: 1, or watchedKeys if it follows only the key 0
	seen       uint64 // the last stream sequence
	dismissals int    // times that a member has said that the consumer has ended
	created    int    // consumers so far

	// Of the present consumer.
	inbox     *request
	delivered uint64 // the last consumer sequence
	heard     int64  // the time of its last sign of life
}

func newWatchers(w *world) *watchers {
	ws := &watchers{world: w, client: w.newClient(nil), restless: true, steps: map[string]uint64{}}
	if w.allowed != nil {
		w.allowed.MaxStreams++
	}
	w.after(second, func() { w.keepStream(ws.client, &server.StreamConfig{Name: watchedName}) }) // the client is connected by then
	w.after(w.between(0, second), ws.publish)
	for _, home := range append([]*host{nil}, w.hosts...) {
		for _, push := range []bool{false, true} {
			one := &watcher{watchers: ws, client: w.newClient(home), push: push, step: []uint64{1, watchedKeys}[w.random.IntN(2)]}
			ws.all = append(ws.all, one)
			w.after(w.between(0, second), one.watch)
		}
	}
	return ws
}

func (ws *watchers) publish() {
	w, seq := ws.world, ws.acked+1
	last := w.clients.quiet
	header := fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: %d\r\n\r\n", seq)
	w.insist(ws.client, fmt.Sprint(watchedName, ".", seq%watchedKeys), header, fmt.Append(nil, seq), func() {
		ws.acked, ws.ended = seq, last
		if !last {
			w.after(w.often(10*millisecond, 200*millisecond), ws.publish)
		}
	})
}

// watch replaces a consumer that has been silent, and now and then one that is well.
func (one *watcher) watch() {
	w := one.world
	if w.now-one.heard > 2*watchBeat || (one.restless && !w.clients.quiet && w.chance(0.05)) {
		one.create()
	}
	w.after(watchBeat/2, one.watch)
}

func (one *watcher) name() string { return fmt.Sprint("w", one.client.number, "-", one.created) }

// create replaces the consumer by one that begins after the last message seen.
func (one *watcher) create() {
	w, c := one.world, one.client
	if one.inbox != nil {
		w.trace.note(w.now, "", fmt.Sprintf("%s is replaced after %d ms of silence", one.name(), (w.now-one.heard)/millisecond))
		delete(c.pending, one.inbox.number)
		call(c, "CONSUMER.DELETE."+watchedName+"."+one.name(), nil, func(*server.JSApiConsumerDeleteResponse, bool) {})
	}
	inbox := &request{answer: func(m *outgoing) bool { one.receive(m); return false }}
	c.expect(inbox)
	one.created++
	one.inbox, one.delivered, one.heard, one.steps[c.inbox(inbox)] = inbox, 0, w.now, one.step

	config := server.ConsumerConfig{
		Name: one.name(), AckPolicy: server.AckNone, MemoryStorage: true, Replicas: 1, InactiveThreshold: 3 * time.Second,
		DeliverPolicy: server.DeliverByStartSequence, OptStartSeq: one.seen + 1,
	}
	if one.step > 1 {
		config.FilterSubject = watchedName + ".0"
	}
	if one.push {
		config.DeliverSubject, config.FlowControl, config.Heartbeat = c.inbox(inbox), true, time.Duration(watchBeat)
	}
	seen, acked := one.seen, one.acked
	body := &server.CreateConsumerRequest{Stream: watchedName, Config: config}
	call(c, "CONSUMER.CREATE."+watchedName+"."+config.Name, body, func(response *server.JSApiConsumerCreateResponse, ok bool) {
		if !ok || response.Error != nil {
			return
		}
		// A request that the next leader serves again finds a consumer that has delivered.
		if has := seen/one.step + response.Delivered.Consumer + response.NumPending; has < acked/one.step {
			w.fail("stale: %s begins with %d messages, and %d were acknowledged before", config.Name, has, acked/one.step)
		}
		if one.inbox == inbox && !one.push {
			one.pull()
		}
	})
}

func (one *watcher) pull() {
	body := fmt.Appendf(nil, `{"batch":1000,"expires":%d,"idle_heartbeat":%d}`, 4*watchBeat, watchBeat)
	one.world.nats.send(one.client, "$JS.API.CONSUMER.MSG.NEXT."+watchedName+"."+one.name(), one.client.inbox(one.inbox), nil, body)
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
	if seq != one.seen+one.step || string(m.payload) != fmt.Sprint(seq) {
		one.world.fail("gap: %s gets message %d with the text %q after message %d", one.name(), seq, m.payload, one.seen)
	}
	one.seen, one.delivered = seq, number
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
		return // the cluster's level is too low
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
		if one.seen+one.step <= ws.acked {
			return fmt.Sprintf("%s is at message %d of %d", one.name(), one.seen, ws.acked)
		}
	}
	return ""
}
