package bus

import (
	"bytes"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// flushAt is the size at which the front buffer is handed to the writer
	// without waiting for Flush, so that writing overlaps with appending.
	flushAt = 64 << 10
	// keepBuffer is the largest front buffer that is kept after a large message.
	keepBuffer = 4 << 20
	// lineReserve is what the server itself may add to a control line when it
	// passes a message on to another server: account, origin cluster, sizes.
	lineReserve = 1024
	// messageWeight is what Pending adds for each message, in bytes. The server's time goes by messages, and
	// each response waits behind all that are queued.
	messageWeight = 1024
)

// outbox is the way to the server: the owner appends to front without a lock,
// Flush hands front over to pending, and the writer goroutine of the attached
// connection takes pending and writes it.
//
// Everything that is appended belongs to one connection. What was meant for a
// connection that is gone is thrown away: the server would take the rest of
// a half written message for garbage, and answers on it are void anyway.
type outbox struct {
	link *Link

	// Owner's goroutine only.
	front           []byte
	frontGeneration uint64 // the connection that front is meant for
	frontMessages   uint64
	busyAdded       bool      // since the last Flush
	watchedAt       time.Time // see watchForEntry
	groups          groups
	queues          []byte // scratch: the queue groups of one message

	maxLine int // bound of subject, reply and queue groups; set once, before the first generation
	aliases atomic.Pointer[aliases]

	dropped atomic.Uint64 // messages that were not written: not attached, too large, invalid or beyond MaxPending
	queued  atomic.Int64  // bytes in pending and in the writer's hands
	waiting atomic.Int64  // the published messages among those bytes

	mu      sync.Mutex
	wake    sync.Cond // pending or busy is not empty, or the generation has changed
	pending backlog   // to be written next
	busy    busyQueue
	direct  *pipe // to the server; nil without a connection
}

func (o *outbox) init(l *Link) {
	o.link = l
	o.wake.L = &o.mu
}

// limit sets the bound from the server's max_control_line.
func (o *outbox) limit(maxControlLine int) {
	if maxControlLine <= 0 {
		maxControlLine = 4096
	}
	o.maxLine = 16*maxControlLine - lineReserve // leaf lines may be 16 times as long
}

// Publish queues a message for the server as a client's publish would be
// routed: to every plain subscription and to one member of every queue group. Of more
// groups than a control line has room for, the last ones get nothing: those of exact
// subjects come first. reply and header may be empty; header is a whole block,
// "NATS/1.0\r\n…\r\n\r\n".
//
// The bytes are copied. A message that the server would cut the connection for
// (too large, or white space in a subject) is dropped and counted, and so is
// every message while the link is not attached, and one that the account would map
// to a command of JetStream (see aliases). A response that has only the status 429 as its header
// lets later messages pass. Owner's goroutine only.
func (l *Link) Publish(subject, reply, header, payload []byte) {
	o := &l.out
	if !o.current() {
		o.dropped.Add(1)
		return
	}
	o.queues = o.groups.match(subject, o.queues[:0])
	if inner := l.locals.connections; len(inner) > 0 && inner[0].options.Account == l.options.Account {
		// A request can overtake the announcement of its inbox's group, but not on its own connection.
		o.queues = inner[0].out.groups.match(subject, o.queues)
	}
	if room := max(o.maxLine-len(subject)-len(reply), 0); len(o.queues) > room {
		o.queues = o.queues[:1+bytes.LastIndexByte(o.queues[:room], ' ')] // whole names
	}
	if cause := o.refusal(subject, reply, len(header)+len(payload)); cause != "" {
		if cause == backedUp {
			l.noteOverflow()
		}
		if n := o.dropped.Add(1); n&(n-1) == 0 { // the first, and then ever fewer
			l.log.Warn("a message from the bus was dropped", "error", cause, "dropped_so_far", n,
				"subject", string(subject[:min(len(subject), 200)]), "bytes", len(header)+len(payload))
		}
		return
	}
	if len(reply) == 0 && string(header) == busyHeader {
		o.queueBusy(subject, payload)
		return
	}
	o.front = appendMessage(o.front, subject, reply, o.queues, header, payload)
	o.frontMessages++
	if len(o.front) >= flushAt {
		l.Flush()
	}
}

// Deliver queues a JetStream delivery: it reaches the subscribers of to, who
// see the subject and the reply that ack carries, which has the form
//
//	$JS.ACK.<stream>.<consumer>.<delivered>.<stream seq>.<consumer seq>.<time>.<pending>@<subject>
//
// The server that has the subscriber cuts it at the @, also when the message
// took a route to get there. Otherwise it is like Publish.
func (l *Link) Deliver(to, ack, header, payload []byte) { l.Publish(to, ack, header, payload) }

// appendMessage appends an LMSG or HMSG. queues names the queue groups that the
// message is for, each followed by a space.
func appendMessage(b, subject, reply, queues, header, payload []byte) []byte {
	if len(header) > 0 {
		b = append(b, "HMSG "...)
	} else {
		b = append(b, "LMSG "...)
	}
	b = append(append(b, subject...), ' ')
	switch {
	case len(queues) > 0 && len(reply) > 0:
		b = append(append(append(b, "+ "...), reply...), ' ')
	case len(queues) > 0:
		b = append(b, "| "...)
	case len(reply) > 0:
		b = append(append(b, reply...), ' ')
	}
	b = append(b, queues...)
	if len(header) > 0 {
		b = append(strconv.AppendUint(b, uint64(len(header)), 10), ' ')
	}
	b = strconv.AppendUint(b, uint64(len(header)+len(payload)), 10)
	b = append(b, '\r', '\n')
	b = append(append(b, header...), payload...)
	return append(b, '\r', '\n')
}

// Flush sends everything that was queued, or hands it to the writer. Owner's goroutine only.
func (l *Link) Flush() {
	l.watchForEntry()
	for _, c := range l.locals.connections {
		c.Flush()
	}
	o := &l.out
	o.groups.refresh() // announcements must not pile up while nothing is sent
	if o.busyAdded {
		o.busyAdded = false
		defer o.wake.Signal()
	}
	if len(o.front) == 0 {
		return
	}
	o.mu.Lock()
	if l.generation.Load() == o.frontGeneration {
		o.send()
	} else {
		o.dropped.Add(o.frontMessages)
	}
	o.mu.Unlock()
	o.front, o.frontMessages = reuse(o.front), 0
}

// send writes front to the pipe if the writer is idle, and hands the writer whatever is left.
// The caller holds the lock.
func (o *outbox) send() {
	written := 0
	if o.queued.Load() == 0 {
		if written = o.direct.tryWrite(o.front); written == len(o.front) {
			return
		}
	}
	o.queued.Add(int64(len(o.front) - written))
	o.waiting.Add(int64(o.frontMessages))
	o.pending.add(o.front[written:])
	o.pending[len(o.pending)-1].messages += int(o.frontMessages)
	o.wake.Signal()
}

// Pending is how many bytes are queued and not yet written to the server, with messageWeight more for each
// message. The owner should stop delivering long before MaxPending. Owner's goroutine only.
func (l *Link) Pending() int {
	o := &l.out
	return len(o.front) + int(o.queued.Load()) + messageWeight*(int(o.frontMessages)+int(o.waiting.Load()))
}

// refusal says why the server would cut the connection for a message, why it must
// not be sent, or why there is no room for it; "" when it may be written.
func (o *outbox) refusal(subject, reply []byte, size int) string {
	switch {
	case size > maxOutboundPayload:
		return "larger than the server's maximum payload"
	case len(subject)+len(reply) > o.maxLine:
		return "subject and reply longer than a control line"
	case len(subject) == 0 || hasSpace(subject) || hasSpace(reply):
		return "invalid subject"
	case o.link.breaksLeaf(subject, size):
		return "larger than the max_payload of the hub or leaf node that it is for; raise max_payload at both ends"
	case o.aliases.Load().forbid(subject, reply):
		return "the account maps its subject to a reserved JetStream subject"
	case len(o.front)+int(o.queued.Load()) > o.link.options.MaxPending:
		return backedUp
	}
	return ""
}

// current throws away what front holds for a connection that is gone, and
// reports whether there is a connection now.
func (o *outbox) current() bool {
	generation := o.link.generation.Load()
	if generation != o.frontGeneration {
		o.dropped.Add(o.frontMessages)
		o.front, o.frontMessages = reuse(o.front), 0
		o.frontGeneration = generation
	}
	return generation != 0
}

// hasSpace reports whether a subject contains what separates arguments or lines.
func hasSpace(subject []byte) bool {
	return bytes.IndexByte(subject, ' ') >= 0 || bytes.IndexByte(subject, '\n') >= 0 ||
		bytes.IndexByte(subject, '\r') >= 0 || bytes.IndexByte(subject, '\t') >= 0
}

// control queues whole protocol lines or messages from any goroutine, behind
// what was flushed so far. Without a connection or room they are dropped.
func (o *outbox) control(lines ...[]byte) {
	if o.queued.Load() <= int64(o.link.options.MaxPending) {
		o.enqueue(lines...)
	} else {
		o.link.noteOverflow()
	}
}

// enqueue is control for lines that must not be dropped for want of room.
func (o *outbox) enqueue(lines ...[]byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.link.generation.Load() == 0 {
		return
	}
	for _, line := range lines {
		o.pending.add(line)
		o.queued.Add(int64(len(line)))
	}
	o.wake.Signal()
}

// begin makes the outbox belong to a new connection, whose first bytes are
// those given. end makes it belong to none.
func (o *outbox) begin(generation uint64, direct *pipe, first []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.link.generation.Store(generation)
	o.direct, o.busy = direct, busyQueue{}
	o.pending = nil
	o.pending.add(first)
	o.queued.Store(int64(len(first)))
	o.waiting.Store(0)
	o.wake.Broadcast()
}

func (o *outbox) end() { o.begin(0, nil, nil) }

// write writes what is handed over to conn until the generation changes or
// writing fails, which it answers by closing conn.
func (o *outbox) write(conn net.Conn, generation uint64) {
	for pieces := o.take(generation); pieces != nil; pieces = o.take(generation) {
		for _, p := range pieces {
			if _, err := conn.Write(p.bytes()); err != nil {
				_ = conn.Close() // the reader notices and reports it
				return
			}
			o.wrote(generation, p)
			p.release()
			if drained := o.link.options.Drained; drained != nil && p.messages > 0 && o.waiting.Load() == 0 {
				drained()
			}
		}
	}
}

// take waits for bytes to write, and removes them from pending. It returns nil when the generation has changed.
func (o *outbox) take(generation uint64) backlog {
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.pending) == 0 && o.link.generation.Load() == generation {
		if o.busy.bytes > 0 {
			o.admitBusy()
		} else {
			o.wake.Wait()
		}
	}
	if o.link.generation.Load() != generation {
		return nil
	}
	pieces := o.pending
	o.pending = nil
	return pieces
}

// wrote counts a piece that the connection of that generation has taken.
func (o *outbox) wrote(generation uint64, p piece) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.link.generation.Load() == generation {
		o.queued.Add(-int64(p.length))
		o.waiting.Add(-int64(p.messages))
	}
}

// reuse empties a buffer, or gives it up when a burst has made it very large.
func reuse(buffer []byte) []byte {
	if cap(buffer) > keepBuffer {
		return nil
	}
	return buffer[:0]
}
