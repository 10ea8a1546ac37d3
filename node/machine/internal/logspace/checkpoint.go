package logspace

import (
	"encoding/binary"
	"math"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/protocol"
)

// Checkpoint writes the segments of the chunks that changed, and deletes those of dead chunks.
func (t *Table) Checkpoint(w *checkpoint.Writer) {
	for _, n := range t.emptied {
		w.Object(n).Delete(checkpoint.KeyEntries)
	}
	t.emptied = nil
	t.trim()
	for _, p := range t.chunks {
		c := p.chunk
		if !c.changed {
			continue
		}
		var body []byte
		for _, g := range c.segments {
			body = binary.LittleEndian.AppendUint16(body, g.place)
			body = binary.LittleEndian.AppendUint32(body, g.size)
		}
		w.Object(p.number).Put(checkpoint.KeyEntries, body)
		c.changed, c.saved = false, true
	}
}

// BeginRestore sets the horizon up to which dead entries were reported before the restart.
func (t *Table) BeginRestore(horizon uint64) { t.reported = horizon }

// RestoreSegments decodes the segments of one chunk. Applied is the checkpoint's last entry.
func (t *Table) RestoreSegments(p protocol.Pair, applied uint64) error {
	r := protocol.Reader{Rest: p.Value}
	n := binary.BigEndian.Uint64(p.Key[1:])
	if p.Key[0] != checkpoint.KeyEntries || len(p.Key) != 9 || n > applied>>entryChunkBits {
		r.Fail()
	}
	var segments []segment
	for !r.Failed() && (len(r.Rest) > 0 || len(segments) == 0) {
		place, size := r.Bytes(2), r.Uint32()
		if r.Failed() {
			break
		}
		g := segment{place: binary.LittleEndian.Uint16(place), size: size}
		if g.place >= ChunkSize || g.size == 0 || len(segments) > 0 && segments[len(segments)-1].place >= g.place {
			r.Fail()
		}
		segments = append(segments, g)
	}
	if err := r.Done("sizes of entries"); err != nil {
		return err
	}
	t.restoreChunk(n, segments)
	return nil
}

func (t *Table) restoreChunk(n uint64, segments []segment) {
	c := t.ensureChunk(n)
	c.segments, c.saved = segments, true
}

// RestoreMessage counts a live message. It reports false if the entry is in no restored segment.
func (t *Table) RestoreMessage(entry uint64, live int) bool {
	c := t.chunk(entry)
	if c == nil {
		return false
	}
	at := c.segmentOf(placeOf(entry))
	if at < 0 || uint64(c.segments[at].live)+uint64(live) > math.MaxUint32 {
		return false
	}
	c.add(placeOf(entry))
	c.segments[at].live += uint32(live)
	c.segments[at].messages++
	t.newest = max(t.newest, entry)
	return true
}

// FinishRestore removes the segments that died after they were written. It calls gone with the
// number of each chunk that is now dead.
func (t *Table) FinishRestore(gone func(chunk uint64)) {
	for i, p := range t.chunks {
		c := p.chunk
		c.segments = slices.DeleteFunc(c.segments, func(g segment) bool { return g.live == 0 })
		c.hint = 0
		for _, g := range c.segments {
			t.all.stored += int64(g.size)
			t.all.live += int64(g.live)
		}
		if len(c.segments) == 0 {
			gone(p.number)
			t.chunks[i].chunk = nil
		}
	}
	t.trim()
	t.settle()
}
