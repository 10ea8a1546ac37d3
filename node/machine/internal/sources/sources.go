// Package sources records how far a stream has copied each of its sources.
//
// A Table owns one position for each source, and the state of a mirror that is not implied by its
// last sequence. The caller stores a copied message only if Follows allows it, and then calls
// Advance. Each message is therefore stored exactly once, whichever member leads and whichever
// proposals are lost. edit.go has the rule by which a position outlasts an edit of its source.
package sources

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/validate"
	"holdfast/protocol"
)

// Table is the positions of one stream's sources. The zero value is empty.
type Table struct {
	positions map[string]*position // by Name
}

// cursor is the last message that was copied from a source.
type cursor struct {
	seq      uint64 // the origin's sequence of the last copied message
	identity string // of the origin at that time
	date     int64  // of that message at the origin, in nanoseconds since 1970; 0 if unknown
	at       uint64 // this stream's sequence of the last copied message that was not a duplicate; 0 for none
}

// position says how far the stream has copied one source.
type position struct {
	cursor
	listed bool // the configuration has this source
	// notBefore is a timestamp, or 0. It applies while seq is 0. See Table.NotBefore.
	notBefore int64
	contact   command.Contact // zero unless seq is 0
	daily     daily
	ahead     []progress // of removed sources, beyond the cursor
	// overlapped is set for a removed source that shared subjects with another source. Each was meant to store
	// its own copy of a message, so its progress lets no other source pass over one.
	overlapped bool
	// start is the startOf of a source that an update has removed. It is "" for any other source, and below level 8.
	start string
}

// Follows reports whether a message is the next one of a configured source.
func (t *Table) Follows(next *command.OriginCommand) bool {
	p := t.positions[string(next.Source)]
	if p == nil || !p.listed {
		return false
	}
	if len(p.identity) > 0 && len(next.Identity) > 0 && p.identity != string(next.Identity) {
		return next.Previous == 0
	}
	return p.seq == next.Previous
}

// Advance records a message that Follows allowed. At is its sequence in this stream, or 0 if it was
// a duplicate.
func (t *Table) Advance(copied *command.OriginCommand, at uint64) {
	p := t.positions[string(copied.Source)]
	p.seq, p.contact = copied.Seq, command.Contact{}
	p.ahead = slices.DeleteFunc(p.ahead, func(later progress) bool { return !later.reaches(copied) || later.seq == copied.Seq })
	if at > 0 {
		p.at = at
	}
	if p.identity != string(copied.Identity) { // avoids an allocation
		p.identity = string(copied.Identity)
	}
}

// KeepDate follows Advance. The date lets the origin tell whether it has the same message at that sequence.
func (t *Table) KeepDate(copied *command.OriginCommand) {
	t.positions[string(copied.Source)].date = copied.Timestamp
}

// LastCopied returns the origin's sequence of the last message copied from a source, and its date or 0.
func (t *Table) LastCopied(source string) (seq uint64, date int64) {
	if state := t.positions[source]; state != nil {
		return state.seq, state.date
	}
	return 0, 0
}

// Position returns the origin's sequence of the last message copied from a source, and the origin's
// identity.
func (t *Table) Position(source string) (seq uint64, identity string) {
	if state := t.positions[source]; state != nil {
		return state.seq, state.identity
	}
	return 0, ""
}

// NotBefore returns the time from which a source's messages are wanted, as long as none was copied.
// The zero time means that all are wanted.
func (t *Table) NotBefore(source string, date func(timestamp int64) time.Time) time.Time {
	if state := t.positions[source]; state != nil && state.seq == 0 && state.notBefore != 0 {
		return date(state.notBefore)
	}
	return time.Time{}
}

// NoteContact records where a configured source began, unless it has begun before.
func (t *Table) NoteContact(source string, contact command.Contact) {
	if p := t.positions[source]; p != nil && p.listed && p.seq == 0 && p.contact.Next == 0 && contact.Next > 0 {
		p.contact = contact
	}
}

// Contact returns the value of NoteContact, as long as no message was copied.
func (t *Table) Contact(source string) command.Contact {
	if p := t.positions[source]; p != nil {
		return p.contact
	}
	return command.Contact{}
}

// MaxLearned bounds the length of a header that Learn accepts.
const MaxLearned = 4096

// Learn reads a position from the header Nats-Stream-Source of a mirrored or restored message with
// sequence at. If this stream has that source, now or later, it continues after the message. The
// header lists stream, sequence, filter, destination, subject and, if it is known, identity.
func (t *Table) Learn(header string, at uint64) {
	fields := strings.SplitN(header, " ", 7)
	if len(fields) < 4 || len(header) > MaxLearned {
		return
	}
	seq := pubheader.ParseSequence([]byte(fields[1]))
	if seq == 0 || seq > validate.MaxSequence {
		return
	}
	name := fields[0] + " " + fields[2] + " " + fields[3]
	state := t.positions[name]
	if state == nil {
		t.evictOldest()
		state = &position{}
		ram.SetIn(&t.positions, name, state)
	}
	state.cursor, state.contact = cursor{seq: seq, at: at}, command.Contact{}
	if len(fields) > 5 {
		state.identity = strings.Clone(fields[5])
	}
}

// evictOldest makes space in a full table. It removes the unconfigured source whose last message is
// the oldest.
func (t *Table) evictOldest() {
	if len(t.positions) < validate.MaxSubjects {
		return
	}
	oldest := ""
	for name, state := range t.positions { // the name breaks a tie, so the order has no effect
		if !state.listed && (oldest == "" || cmp.Or(cmp.Compare(state.at, t.positions[oldest].at), cmp.Compare(name, oldest)) < 0) {
			oldest = name
		}
	}
	delete(t.positions, oldest)
}

// Reconfigure applies a new list of sources below feature.SourceEdits. First and lastTimestamp describe the stream.
// The table remembers a removed source while the stream may hold its messages, so that the source continues
// from its position if it is added again.
func (t *Table) Reconfigure(configured []*server.StreamSource, first uint64, lastTimestamp int64) {
	before := t.positions
	t.positions = nil
	t.Mark(configured, first, lastTimestamp)
	for name, old := range before {
		now := t.positions[name]
		if old.listed && now != nil || old.at >= first {
			ram.SetIn(&t.positions, name, old)
			old.listed = now != nil
		}
	}
}

// Mark marks the configured sources, and adds those that are new. A new source skips messages that
// are older than the stream's last message, unless the stream still has all its messages and the
// source has no start time (trySetupSourceConsumer of the NATS server). FollowStarts makes the exceptions.
func (t *Table) Mark(configured []*server.StreamSource, first uint64, lastTimestamp int64) {
	for _, source := range configured {
		if source == nil {
			continue
		}
		name := Name(source)
		if t.positions[name] == nil {
			state := &position{}
			if first > 1 || source.OptStartTime != nil {
				state.notBefore = lastTimestamp
			}
			ram.SetIn(&t.positions, name, state)
		}
		t.positions[name].listed = true
	}
}

// IsEmpty reports whether the table has neither a configured source nor a removed one.
func (t *Table) IsEmpty() bool { return len(t.positions) == 0 }

// DropUnused removes the sources from which no message was copied.
func (t *Table) DropUnused() {
	maps.DeleteFunc(t.positions, func(_ string, p *position) bool { return p.seq == 0 })
}

// Append encodes the positions for a checkpoint.
func (t *Table) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(t.positions)))
	for _, name := range slices.Sorted(maps.Keys(t.positions)) {
		state := t.positions[name]
		dst = protocol.AppendText(dst, name)
		dst = binary.AppendUvarint(dst, state.seq)
		if state.seq == 0 { // then at is 0 too, and notBefore takes its place
			dst = binary.AppendUvarint(dst, uint64(state.notBefore))
		} else {
			dst = binary.AppendUvarint(dst, state.at)
		}
		dst = protocol.AppendText(dst, state.identity)
	}
	return dst
}

// Restore decodes the result of Append. The caller must then call Mark.
func (t *Table) Restore(r *protocol.Reader) {
	t.positions = nil
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		name := string(r.Bytes(r.Uvarint()))
		state := &position{cursor: cursor{seq: r.Uvarint(), at: r.Uvarint(), identity: string(r.Bytes(r.Uvarint()))}}
		if state.seq == 0 {
			state.at, state.notBefore = 0, int64(state.at)
		}
		ram.SetIn(&t.positions, name, state)
	}
}

// HasDates reports whether any position has a date.
func (t *Table) HasDates() bool {
	for _, state := range t.positions { // the order has no effect
		if state.date != 0 {
			return true
		}
	}
	return false
}

// AppendDates encodes the dates of the positions. It appends nothing unless HasDates is true.
func (t *Table) AppendDates(dst []byte) []byte {
	if !t.HasDates() {
		return dst
	}
	for _, name := range slices.Sorted(maps.Keys(t.positions)) {
		dst = binary.AppendUvarint(dst, uint64(t.positions[name].date))
	}
	return dst
}

// RestoreDates decodes a result of AppendDates that is not empty. It comes between Restore and Mark.
func (t *Table) RestoreDates(r *protocol.Reader) {
	for _, name := range slices.Sorted(maps.Keys(t.positions)) {
		t.positions[name].date = int64(r.Uvarint())
	}
}
