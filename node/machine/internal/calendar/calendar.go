// Package calendar converts between the log's time and dates. Both count nanoseconds since 1970.
//
// The log's time measures durations, so it never goes back. A date is what the wall clocks show, and
// what clients see and name. The two differ by an offset, which is zero until a leader finds that the
// wall clocks were set and records a correction. A correction applies from a timestamp on, so a
// message keeps its date for good.
package calendar

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/nanos"
	"holdfast/protocol"
)

// MaxCorrections bounds the history. Beyond it the oldest correction is forgotten, which changes
// the dates of the messages from its time.
const MaxCorrections = 4096

// correction sets the offset for all timestamps from one on.
type correction struct {
	index        uint64 // of its log entry
	from, offset int64
}

// Calendar is the history of the offset. The zero value has no correction.
type Calendar struct {
	corrections []correction // from and index rise
	// noted is an offset that the wall clocks have shown, and that may have got no correction.
	noted   int64
	unsaved bool
}

// Correct applies the body of a command.OpCorrectDate in the entry with that index and timestamp.
func (c *Calendar) Correct(index uint64, now int64, body *protocol.Reader) {
	from, offset := int64(min(body.Uvarint(), nanos.Max)), int64(body.Uint64())
	if offset < -nanos.Max || offset > nanos.Max {
		body.Fail()
	}
	if body.Failed() {
		return
	}
	from = max(from, now) // earlier timestamps have their dates already
	c.corrections = slices.DeleteFunc(c.corrections, func(old correction) bool { return old.from >= from })
	if len(c.corrections) == MaxCorrections {
		c.corrections = slices.Delete(c.corrections, 0, 1)
	}
	c.corrections, c.unsaved = append(c.corrections, correction{index, from, offset}), true
}

// Note applies the body of a command.OpNoteOffset.
func (c *Calendar) Note(body *protocol.Reader) {
	if offset := int64(min(body.Uvarint(), nanos.Max)); !body.Failed() {
		c.noted, c.unsaved = offset, true
	}
}

// Peak returns the highest offset of the corrections and the note. It is at least zero, the first offset.
func (c *Calendar) Peak() int64 {
	peak := c.noted
	for _, k := range c.corrections {
		peak = max(peak, k.offset)
	}
	return peak
}

// Latest returns the newest correction, or zeros.
func (c *Calendar) Latest() (from, offset int64) {
	if len(c.corrections) == 0 {
		return 0, 0
	}
	last := c.corrections[len(c.corrections)-1]
	return last.from, last.offset
}

// Date returns the date of a timestamp, for an object that the entry with the index born created.
// Zero stands for no time, and stays zero.
//
// For all times before its creation, the object uses the offset that applied at its creation. So a
// message that is copied into a new stream with an old date gets its true age.
func (c *Calendar) Date(born uint64, timestamp int64) int64 {
	for i := len(c.corrections) - 1; i >= 0; i-- {
		if k := c.corrections[i]; k.from <= timestamp || k.index < born {
			return shift(timestamp, k.offset)
		}
	}
	return timestamp
}

// Timestamp undoes Date. If the clocks showed a date twice, the later time counts. If they skipped
// the date, the result is the moment at which they did.
func (c *Calendar) Timestamp(born uint64, date int64) int64 {
	end, skipped := int64(math.MaxInt64), int64(0)
	for i := len(c.corrections) - 1; ; i-- {
		k := correction{}
		if i >= 0 {
			k = c.corrections[i]
		}
		timestamp, oldest := shift(date, -k.offset), i < 0 || k.index < born
		switch {
		case timestamp > end && skipped == 0:
			skipped = end
		case timestamp <= end && (timestamp >= k.from || oldest):
			return timestamp
		}
		if oldest {
			return skipped
		}
		end = k.from
	}
}

// shift adds an offset. It keeps a positive time positive, and leaves all other times alone.
func shift(t, offset int64) int64 {
	if t <= 0 {
		return t
	}
	return max(nanos.Add(t, offset), 1)
}

// Append encodes the calendar. It appends nothing for the zero value. A note has the index zero, which
// no entry has.
func (c *Calendar) Append(dst []byte) []byte {
	if c.noted != 0 {
		dst = binary.AppendUvarint(append(dst, 0), uint64(c.noted))
	}
	for _, k := range c.corrections {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, k.index), uint64(k.from))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(k.offset))
	}
	return dst
}

// Checkpoint saves the calendar if it has changed.
func (c *Calendar) Checkpoint(saved checkpoint.Object) {
	if c.unsaved {
		saved.Put(checkpoint.KeyCalendar, c.Append(nil))
		c.unsaved = false
	}
}

// Restore takes the calendar out of the sorted pairs of a checkpoint, and returns the other pairs.
func (c *Calendar) Restore(all []protocol.Pair) ([]protocol.Pair, error) {
	at := checkpoint.FindKind(all, checkpoint.KeyCalendar)
	if at == len(all) || all[at].Key[0] != checkpoint.KeyCalendar {
		return all, nil
	}
	r := protocol.Reader{Rest: all[at].Value}
	for len(r.Rest) > 0 && !r.Failed() {
		if index := r.Uvarint(); index == 0 {
			c.Note(&r)
		} else {
			c.Correct(index, 1, &r)
		}
	}
	c.unsaved = false
	if err := r.Done("calendar"); err != nil {
		return nil, fmt.Errorf("restore key %x: %w", all[at].Key, err)
	}
	return slices.Delete(all, at, at+1), nil
}
