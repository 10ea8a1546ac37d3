package transport

import (
	"crypto/tls"
	"net"
	"sync"
)

// frameWriter writes batches of frames with few system calls.
type frameWriter struct {
	conn net.Conn
	// records: conn is encrypted, and its records go through here; nil: conn is
	// a plain TCP connection, to which memory of several places can be handed in
	// one system call.
	records *recordBuffer
	socket  socketWriter
	// Invariant: what is to be written is vectors followed by gather[open:].
	gather  []byte // grows up to gatherBytes; vectors point into it, or into its former memory
	open    int
	vectors net.Buffers
}

// newFrameWriter returns a writer to conn, which is raw or TLS over it.
func newFrameWriter(conn, raw net.Conn) *frameWriter {
	w := &frameWriter{conn: conn}
	w.socket.use(raw)
	if secure, ok := conn.(*tls.Conn); ok {
		w.records, _ = secure.NetConn().(*recordBuffer)
	}
	return w
}

// write writes the frames in their order; when it returns, none of their
// memory is referred to.
func (w *frameWriter) write(batch []frame) error {
	for _, f := range batch {
		if err := w.add(f); err != nil {
			return err
		}
	}
	return w.flush()
}

// try writes a few small frames as far as the socket takes them at once, and reports whether that
// was all. If not, the next call must be to write, which begins with the rest and meets any error.
func (w *frameWriter) try(batch []frame) (whole bool) {
	for _, f := range batch {
		w.gather = append(appendHeader(w.gather, f, w.records == nil), f.body...)
		for _, part := range f.rest {
			w.gather = append(w.gather, part...)
		}
	}
	if w.records == nil {
		w.gather = w.socket.try(w.gather)
		return len(w.gather) == 0
	}
	w.records.hold()
	if _, err := w.conn.Write(w.gather); err != nil {
		return false
	}
	w.gather = w.gather[:0]
	return w.records.tryRelease(&w.socket)
}

func (w *frameWriter) add(f frame) error {
	if err := w.reserve(headerBytes); err != nil {
		return err
	}
	w.gather = appendHeader(w.gather, f, w.records == nil)
	if err := w.part(f.body); err != nil {
		return err
	}
	for _, part := range f.rest {
		if err := w.part(part); err != nil {
			return err
		}
	}
	return nil
}

// reserve makes room for so many bytes in gather.
func (w *frameWriter) reserve(n int) error {
	if len(w.gather)+n > gatherBytes {
		return w.flush()
	}
	return nil
}

// part adds a part of a body: a small one by its bytes, a large one by its place.
func (w *frameWriter) part(p []byte) error {
	if len(p) >= gatheredBody {
		w.vectors = append(w.vectors, w.gather[w.open:], p)
		w.open = len(w.gather)
		return nil
	}
	if err := w.reserve(len(p)); err != nil {
		return err
	}
	w.gather = append(w.gather, p...)
	return nil
}

func (w *frameWriter) flush() error {
	var err error
	w.vectors = append(w.vectors, w.gather[w.open:])
	if w.records == nil {
		pending := w.vectors
		_, err = pending.WriteTo(w.conn)
	} else {
		err = w.encrypt()
	}
	clear(w.vectors)
	w.vectors = w.vectors[:0]
	w.gather, w.open = w.gather[:0], 0
	return err
}

// encrypt writes the vectors through TLS, and what comes of them at once.
func (w *frameWriter) encrypt() error {
	w.records.hold()
	for _, part := range w.vectors {
		if len(part) == 0 {
			continue
		}
		if _, err := w.conn.Write(part); err != nil {
			return err
		}
	}
	return w.records.release()
}

// recordBuffer is below a TLS connection, which writes each record of 16 KiB by
// itself. While it holds, records are written many at a time.
type recordBuffer struct {
	net.Conn
	mu      sync.Mutex
	holding bool
	held    []byte
}

// Write takes a record of the TLS connection.
func (b *recordBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.holding {
		return b.Conn.Write(p)
	}
	if len(b.held)+len(p) > gatherBytes {
		if err := b.flush(); err != nil {
			return 0, err
		}
	}
	b.held = append(b.held, p...)
	return len(p), nil
}

// hold begins to hold records back.
func (b *recordBuffer) hold() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.holding = true
}

// release writes what was held back.
func (b *recordBuffer) release() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.holding = false
	return b.flush()
}

// tryRelease is release without waiting. It goes on holding if the socket does not take everything.
func (b *recordBuffer) tryRelease(socket *socketWriter) (whole bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.held = socket.try(b.held)
	b.holding = len(b.held) > 0
	return !b.holding
}

func (b *recordBuffer) flush() error {
	if len(b.held) == 0 {
		return nil
	}
	_, err := b.Conn.Write(b.held)
	b.held = b.held[:0]
	return err
}
