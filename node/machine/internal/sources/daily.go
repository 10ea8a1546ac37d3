package sources

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"holdfast/protocol"
)

// dayLength divides the log's clock into days. That clock never goes back or stands still, whatever the dates do.
const dayLength = int64(24 * time.Hour)

// daily counts the bytes that were copied from a source on one day.
type daily struct {
	day   int64
	bytes uint64
}

// CountBytes follows Advance, with the size of the message and the timestamp of its entry.
func (t *Table) CountBytes(source []byte, size int, now int64) {
	d := &t.positions[string(source)].daily
	if today := now / dayLength; d.day != today {
		*d = daily{day: today}
	}
	d.bytes += uint64(size)
}

// BytesToday returns the bytes that were copied from a source on the day of a timestamp, and when that day ends.
func (t *Table) BytesToday(source string, now int64) (bytes uint64, end int64) {
	today := now / dayLength
	if p := t.positions[source]; p != nil && p.daily.day >= today { // the caller's clock may lag behind an entry
		bytes, today = p.daily.bytes, p.daily.day
	}
	return bytes, (today + 1) * dayLength
}

// AppendDaily encodes the counts of the positions. It appends nothing if no position has one, and no edits follow.
func (t *Table) AppendDaily(dst []byte) []byte {
	counted := t.hasEdits()
	for _, p := range t.positions { // the order has no effect
		counted = counted || p.daily.bytes > 0
	}
	if !counted {
		return dst
	}
	for _, name := range slices.Sorted(maps.Keys(t.positions)) {
		d := t.positions[name].daily
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(d.day)), d.bytes)
	}
	return dst
}

// RestoreDaily decodes a result of AppendDaily that is not empty. It comes between Restore and Mark.
func (t *Table) RestoreDaily(r *protocol.Reader) {
	for _, name := range slices.Sorted(maps.Keys(t.positions)) {
		t.positions[name].daily = daily{day: int64(r.Uvarint()), bytes: r.Uvarint()}
	}
}
