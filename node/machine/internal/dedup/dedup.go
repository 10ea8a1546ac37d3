// Package dedup is the duplicate window of a stream. It remembers the ID of each message (header
// Nats-Msg-Id) for the configured time, so that a repeated publish is stored only once.
//
// A Window owns the IDs and their pages in the checkpoint. The caller records every accepted
// message, and calls Expire when NextExpiry has come. Package admission asks the window in dedup.go.
package dedup

import (
	"encoding/binary"
	"time"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/nanos"
	"holdfast/node/machine/internal/ram"
	"holdfast/protocol"
)

// A page is full when it has PageEntries IDs, or when its IDs have maxPageBytes.
const (
	PageEntries  = 1024
	MaxPageBytes = 1 << 20
)

// Window holds the message IDs in pages, in the order of time. It drops a page when the page's last
// ID is too old. Find checks the timestamp of each ID, so its result does not depend on how soon
// pages are dropped.
type Window struct {
	length time.Duration
	lastID string // of the stream's last message, or empty
	seen   map[string]entry
	pages  []*page // ascending by number
	next   uint64  // number of the next page
	saved  checkpoint.Object

	// For the memory estimate.
	pageBytes int64
	peak      int // of seen; see ram.Shrunk
}

// New returns an empty window that saves its pages under a stream's keys.
func New(saved checkpoint.Object) Window { return Window{saved: saved} }

// SetLength sets how long the window remembers an ID. At or below 0 it finds no duplicates.
func (w *Window) SetLength(length time.Duration) { w.length = length }

// Find returns the sequence of the message with that ID, if the message is within the window at
// time now. It does not allocate.
func (w *Window) Find(id []byte, now int64) (seq uint64, duplicate bool) {
	if w.length <= 0 {
		return 0, false
	}
	e, ok := w.seen[string(id)]
	return e.seq, ok && e.timestamp > now-nanos.Span(w.length)
}

// Record notes an accepted message, which must not be older than earlier ones. Its ID may be empty.
// Record reports whether it added the ID to the window.
func (w *Window) Record(id []byte, seq uint64, timestamp int64) bool {
	if len(id) == 0 {
		w.lastID = ""
		return false
	}
	w.lastID = string(id)
	if w.length > 0 {
		w.add(w.lastID, entry{seq: seq, timestamp: timestamp})
	}
	return w.length > 0
}

// digestSuffix makes the key of an ID's digest. No ID contains it, because it ends a header's line. The digest takes
// the place of the sequence, so it is saved, counted and dropped as an ID is.
const digestSuffix = "\r\n"

// RecordDigest notes the digest of the request whose ID Record has just added, with the same timestamp.
func (w *Window) RecordDigest(digest uint64, timestamp int64) {
	w.add(w.lastID+digestSuffix, entry{seq: digest, timestamp: timestamp})
}

// Digest returns the digest of an ID that Find has found, if its message had one.
func (w *Window) Digest(id []byte) (digest uint64, known bool) {
	e, ok := w.seen[string(id)+digestSuffix]
	return e.seq, ok && e.timestamp == w.seen[string(id)].timestamp
}

// LastID returns the ID of the stream's last message, or "" if that message had none.
func (w *Window) LastID() string { return w.lastID }

// Len returns the number of IDs.
func (w *Window) Len() int { return len(w.seen) }

func (w *Window) add(id string, e entry) {
	ram.SetIn(&w.seen, id, e)
	if n := len(w.pages); n == 0 || w.pages[n-1].full() {
		w.pages = append(w.pages, &page{number: w.next})
		w.next++
	}
	p := w.pages[len(w.pages)-1]
	p.add(id, e)
	p.dirty = true
	w.pageBytes += pageShare(id)
}

// NextExpiry returns the time from which Expire drops a page, or 0 if the window is empty.
func (w *Window) NextExpiry() int64 {
	if len(w.pages) == 0 {
		return 0
	}
	return nanos.Add(w.pages[0].lastTimestamp(), nanos.Span(w.length))
}

// Expire drops the oldest page if all its IDs are too old at time now. It returns their number.
func (w *Window) Expire(now int64) (ids int) {
	if len(w.pages) == 0 || w.pages[0].lastTimestamp() > now-nanos.Span(w.length) {
		return 0
	}
	p := w.pages[0]
	w.pages[0] = nil
	w.pages = w.pages[1:]
	for i, id := range p.ids {
		w.pageBytes -= pageShare(id)
		if w.seen[id] == p.entries[i] {
			delete(w.seen, id)
		}
	}
	if len(w.pages) == 0 { // a map never shrinks, so release it
		w.pages, w.seen, w.peak = nil, nil, 0
	}
	if p.saved {
		w.saved.DeletePage(checkpoint.KeyDedup, p.number)
	}
	return len(p.ids)
}

// Delete empties the window of a deleted stream, and deletes its pages from the checkpoint.
func (w *Window) Delete() {
	for _, p := range w.pages {
		if p.saved {
			w.saved.DeletePage(checkpoint.KeyDedup, p.number)
		}
	}
	*w = Window{length: w.length, saved: w.saved}
}

type entry struct {
	seq       uint64
	timestamp int64
}

// page is a part of the window. Only the last page grows.
type page struct {
	number  uint64
	ids     []string
	entries []entry
	bytes   int  // of the IDs
	dirty   bool // the page changed since the last checkpoint
	saved   bool // a checkpoint has written the page
}

func (p *page) full() bool { return len(p.ids) == PageEntries || p.bytes >= MaxPageBytes }

func (p *page) add(id string, e entry) {
	p.ids = append(p.ids, id)
	p.entries = append(p.entries, e)
	p.bytes += len(id)
}

func (p *page) lastTimestamp() int64 { return p.entries[len(p.entries)-1].timestamp }

func (p *page) append(dst []byte) []byte {
	for i, id := range p.ids {
		dst = binary.AppendUvarint(dst, p.entries[i].seq)
		dst = binary.AppendUvarint(dst, uint64(p.entries[i].timestamp))
		dst = protocol.AppendText(dst, id)
	}
	return dst
}

// Checkpoint writes the pages that changed.
func (w *Window) Checkpoint() {
	for i := len(w.pages) - 1; i >= 0 && w.pages[i].dirty; i-- {
		p := w.pages[i]
		w.saved.PutPage(checkpoint.KeyDedup, p.number, p.append(nil))
		p.dirty, p.saved = false, true
	}
}

// EncodedPages yields the body of every page, for a digest.
func (w *Window) EncodedPages(yield func([]byte) bool) {
	for _, p := range w.pages {
		if !yield(p.append(nil)) {
			return
		}
	}
}

// NextPage returns the number of the next page. The caller stores it together with LastID.
func (w *Window) NextPage() uint64 { return w.next }

// Restore sets the values of NextPage and LastID. It must precede RestorePage.
func (w *Window) Restore(nextPage uint64, lastID string) { w.next, w.lastID = nextPage, lastID }

// RestorePage decodes a page of a checkpoint. Pages must come in ascending order.
func (w *Window) RestorePage(number uint64, r *protocol.Reader) error {
	p := &page{number: number, saved: true}
	for len(r.Rest) > 0 {
		e := entry{seq: r.Uvarint(), timestamp: int64(r.Uvarint())}
		id := string(r.Bytes(r.Uvarint()))
		p.add(id, e)
		ram.SetIn(&w.seen, id, e)
		w.pageBytes += pageShare(id)
	}
	if len(p.ids) == 0 || len(p.ids) > PageEntries || number >= w.next {
		r.Fail()
	}
	w.pages = append(w.pages, p)
	return r.Done("message IDs")
}

// Shrink frees memory that the window no longer needs.
func (w *Window) Shrink() { w.seen = ram.Shrunk(w.seen, &w.peak) }

// Memory returns the estimated RAM in bytes.
func (w *Window) Memory() int64 { return w.pageBytes + int64(w.peak*ram.IDKeyBytes+len(w.lastID)) }

// pageShare counts an ID twice, because a checkpoint may have to copy all IDs at once.
func pageShare(id string) int64 { return ram.IDBytes + 2*ram.TextBytes(len(id)) }
