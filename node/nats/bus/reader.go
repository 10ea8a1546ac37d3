package bus

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"time"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/nats/natsprivate"
)

const (
	// minRead is the least space that a read is given.
	minRead = 4 << 10
	// From largeMessageBytes on, the reader avoids copies rather than short reads.
	largeMessageBytes = 16 << 10
)

// reader is one connection from the server. It is used by one goroutine at a
// time: welcome's until it is handed over to serve's.
type reader struct {
	link   *Link
	conn   *linkConn
	name   string // what the server lists the connection under
	parser parser

	// block.buf[start:end] was read and is not parsed yet; what is before
	// start belongs to the chunks that were cut out of the block.
	block      *block
	start, end int
	lastBytes  int // the size of the last operation; the next is probably similar

	fence uint64 // the next PONG stands for the fence after this one

	announced []groupChange // what the server announced before attach
}

func newReader(l *Link, conn net.Conn) *reader {
	return &reader{link: l, conn: newLinkConn(conn), parser: parser{maxPayload: maxInboundPayload}, block: newBlock(blockSize)}
}

// close closes the connection and gives the buffer back.
func (r *reader) close() {
	_ = r.conn.Close()
	r.block.release()
	r.block = nil
}

// send writes protocol lines while the connection is not attached yet.
func (r *reader) send(lines ...[]byte) error {
	if err := r.conn.SetWriteDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return err
	}
	_, err := r.conn.Write(bytes.Join(lines, nil))
	return err
}

// await reads until an operation of that kind comes and answers what has to be
// answered on the way. It is for the time before the connection is attached, when nothing else can come.
func (r *reader) await(kind opKind) error {
	if err := r.conn.SetReadDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return err
	}
	for {
		var op operation
		n, err := r.parser.next(r.block.buf[r.start:r.end], &op)
		if err != nil {
			return err
		}
		if n == 0 {
			if err := r.read(); err != nil {
				return err
			}
			continue
		}
		r.start += n
		switch {
		case op.kind == kind:
			return nil
		case op.kind == opError:
			return fmt.Errorf("the server reported %s", op.args)
		case op.kind == opPing:
			if err := r.send(pong); err != nil {
				return err
			}
		case op.kind == opSubscribe, op.kind == opUnsubscribe:
			if change, ok := r.announcement(&op); ok {
				r.announced = append(r.announced, change)
			}
		}
	}
}

// read reads once into free room of the block, moving the unparsed rest to
// another block when this one is nearly full.
func (r *reader) read() error {
	rest := r.end - r.start
	if rest == 0 && r.block.refs.Load() == 1 { // a light load then touches only the first page
		r.start, r.end = 0, 0
	}
	expected := max(r.parser.need, min(r.lastBytes, blockSize))
	if len(r.block.buf)-r.end < minRead || len(r.block.buf)-r.start < expected {
		size := max(blockSize, r.parser.need+minRead, rest+minRead)
		if r.block.refs.Load() == 1 && len(r.block.buf) >= size && len(r.block.buf) == blockSize {
			copy(r.block.buf, r.block.buf[r.start:r.end]) // no chunk holds it
		} else {
			next := newBlock(size)
			copy(next.buf, r.block.buf[r.start:r.end])
			r.block.release()
			r.block = next
		}
		r.start, r.end = 0, rest
	}
	limit := len(r.block.buf)
	r.conn.toLink.isUnbuffered.Store(r.lastBytes >= largeMessageBytes)
	if expected >= largeMessageBytes && r.start+2*expected > limit {
		// Another message of this size would not fit, and all that is read of it would be moved.
		limit = min(limit, r.start+expected+minRead)
	}
	n, err := r.conn.Read(r.block.buf[r.end:limit])
	r.end += n
	if n > 0 {
		return nil
	}
	return err
}

// leaveSocket waits until the server has read everything, and then moves the connection into memory.
func (r *reader) leaveSocket() error {
	if err := r.send([]byte("PING\r\n")); err != nil {
		return err
	}
	if err := r.await(opPong); err != nil {
		return err
	}
	r.link.mu.Lock()
	serverSide := r.link.serverSide
	r.link.mu.Unlock()
	return r.conn.leaveSocket(serverSide)
}

var pong = []byte("PONG\r\n")

// run hands over what the server sends, chunk by chunk, until the connection
// is lost, and returns why.
func (r *reader) run() error {
	if err := r.conn.SetDeadline(time.Time{}); err != nil {
		return err
	}
	for {
		if err := r.cut(); err != nil {
			return err
		}
		if err := r.read(); err != nil {
			return err
		}
	}
}

// cut parses what was read and hands it over. A chunk ends where the bytes end
// and behind the answer to a fence.
func (r *reader) cut() error {
	var chunk *Chunk
	from := r.start
	refuse := r.link.root.unread.Load() > int64(r.link.options.MaxUnread)
	hasRoutes := r.link.intake != nil && r.link.host.NumRemotes() > 0
	var op operation
	for {
		n, err := r.parser.next(r.block.buf[r.start:r.end], &op)
		if n == 0 || err != nil {
			r.hand(chunk, from, 0)
			return err
		}
		r.start += n
		r.lastBytes = n
		switch op.kind {
		case opMessage:
			if in := r.link.intake; in != nil {
				if in.isLogged(&op.message, r.link.host) {
					continue
				}
				op.message.Header = natsmap.CutOrder(op.message.Header) // no stream needs it
				op.queues = markSender(&op.message, op.queues)
				op.queues = markOwner(&op.message, op.queues)
				op.queues = in.markJob(&op.message, op.queues)
				if !in.admit(&op.message, op.queues) || in.mayBeRouted(&op.message, op.queues, hasRoutes) {
					continue
				}
				nameRequester(r.link.account, &op.message)
				dropClaims(&op.message)
				markCaller(&op.message, op.queues)
			} else if isMarker(op.message.Subject) {
				continue
			} else {
				dropClaims(&op.message)
			}
			if refuse {
				r.refuse(op.message)
				continue
			}
			if chunk == nil {
				chunk = newChunk(r.link)
			}
			chunk.Messages = append(chunk.Messages, op.message)
		case opPong:
			r.fence++
			r.hand(chunk, from, r.fence)
			chunk, from = nil, r.start
		case opPing:
			r.link.out.control(pong)
		case opSubscribe, opUnsubscribe:
			if change, ok := r.announcement(&op); ok {
				r.link.out.groups.record(change)
				r.link.noticeMember(change)
			}
		case opError:
			// The server closes the connection itself where it has to.
			r.link.log.Warn("the NATS server reported an error on the bus", "error", string(op.args))
		}
	}
}

// announcement reads an LS+ or LS-. A connection for local subscriptions keeps only queue groups.
func (r *reader) announcement(op *operation) (groupChange, bool) {
	if r.link.intake != nil && bytes.IndexByte(op.args, ' ') < 0 {
		return groupChange{}, false
	}
	return parseGroupChange(op.args, op.kind == opUnsubscribe)
}

// hand gives a chunk to the handler, with a fence unless that is 0. chunk
// is nil when there are no messages; its messages are in block.buf[from:start].
func (r *reader) hand(chunk *Chunk, from int, fence uint64) {
	if chunk == nil {
		if fence == 0 {
			return
		}
		chunk = newChunk(r.link)
	} else {
		chunk.pin(r.block, r.start-from)
	}
	chunk.Fence = fence
	r.link.options.Handler(chunk)
}

// refuse answers a message for which there is no room.
func (r *reader) refuse(m Message) {
	out := &r.link.root.out // the server would not route what a spoke sends
	var header, payload []byte
	if r.link.options.Refuse != nil && len(m.Reply) > 0 && !out.aliases.Load().forbid(m.Reply, nil) {
		header, payload = r.link.options.Refuse(m)
	}
	if len(header) == 0 && len(payload) == 0 {
		r.link.noteOverflow()
		return
	}
	out.control(appendMessage(nil, m.Reply, nil, nil, header, payload))
}

// serve attaches one connection after the other until the link is closed.
func (l *Link) serve() {
	select {
	case <-l.attached:
	case <-l.closed:
		return
	}
	for {
		select {
		case r := <-l.incoming:
			err := l.carry(r)
			r.close()
			if !l.isClosed() {
				l.fail(err)
			}
		case <-l.closed:
			return
		}
	}
}

// fail remembers why attaching failed or the attachment was lost.
func (l *Link) fail(err error) {
	l.mu.Lock()
	l.lastError = err
	l.mu.Unlock()
}

// carry attaches a connection and reads it until it is lost.
func (l *Link) carry(r *reader) error {
	release, err := l.lift(r.name)
	if err != nil {
		return l.reject(err)
	}
	defer release()
	if err := r.probe(); err != nil {
		return l.reject(fmt.Errorf("self-test: %w", err))
	}
	if err := r.leaveSocket(); err != nil {
		return l.reject(fmt.Errorf("leave the socket: %w", err))
	}
	for _, change := range r.announced {
		l.noticeMember(change)
	}
	generation := l.attach(r)
	writing := make(chan struct{})
	go func() {
		defer close(writing)
		l.out.write(r.conn, generation)
	}()
	err = r.run()
	_ = r.conn.Close()
	l.mu.Lock()
	l.out.end()
	l.mu.Unlock()
	<-writing
	if !l.leaving.Load() {
		l.log.Warn("the bus lost its connection to the NATS server; reconnecting", "error", err)
	}
	return err
}

// reject reports a connection that could not be attached.
func (l *Link) reject(err error) error {
	if !l.leaving.Load() && !errors.Is(err, net.ErrClosed) {
		l.log.Error("the bus cannot attach to the NATS server", "error", err)
	}
	return err
}

// attach makes r the connection that output goes to, beginning with all
// subscriptions, and returns its generation.
func (l *Link) attach(r *reader) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	var first []byte
	for _, s := range l.subscriptions.sorted() {
		first = l.appendSubscribe(first, s)
	}
	if l.fences > 0 { // one response, behind the subscriptions, stands for all earlier fences
		first, r.fence = append(first, "PING\r\n"...), l.fences-1
	}
	generation := l.times.Add(1)
	l.target.Store(natsprivate.NewTarget(l.serverSide))
	l.out.groups.reset(r.announced)
	l.out.begin(generation, r.conn.toServer, first)
	if generation == 1 {
		close(l.up)
	}
	return generation
}
