// Package ledger holds the part of one stream's account of its messages that no living consumer keeps: the messages
// that the stream has refused, those that it has removed while they waited for nobody, its lost schedules, the losses
// of its former consumers, and the origins of its dead letters.
package ledger

import (
	"encoding/binary"
	"slices"

	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/consumerloss"
	"holdfast/protocol"
)

// maxFormer bounds the former consumers that keep their names. It is part of the meaning of an entry.
const maxFormer = 32

// Ledger is replicated state. The zero value is empty.
type Ledger struct {
	// Refused has the refused messages. Its ranges cover the stream's last sequences at those times.
	Refused consumerloss.Record
	// Unclaimed has the removed dead letters and jobs that no worker wanted. The letters count as delivered. It also
	// has the messages that an interest stream has not kept, and those that found no place in the outbox.
	Unclaimed consumerloss.Record
	// Schedules has the schedules that were removed while they were due to fire.
	Schedules consumerloss.Record
	// Former has the losses of removed consumers, oldest first. Folded has those beyond its bound.
	Former []Former
	Folded consumerloss.Record

	Letters Letters
}

// Former is a removed consumer.
type Former struct {
	Name   string
	Losses consumerloss.Record
	// Declared has the causes that the consumer's metadata declared as intended.
	Declared losscause.Set
}

// Keep takes the losses of a consumer that is removed.
func (l *Ledger) Keep(at consumerloss.Moment, former Former) {
	l.Former = slices.DeleteFunc(l.Former, func(f Former) bool { return len(f.Losses.Open(at)) == 0 })
	if len(l.Former) == maxFormer {
		l.Former[0].Losses.DropAll(l.Former[0].Declared)
		l.Folded.Absorb(at, &l.Former[0].Losses)
		l.Former = slices.Delete(l.Former, 0, 1)
	}
	l.Former = append(l.Former, former)
}

// Take removes and returns the losses of a former consumer, or none. It leaves out the declared ones, because the
// next consumer need not declare the same.
func (l *Ledger) Take(name string) (losses consumerloss.Record) {
	at := slices.IndexFunc(l.Former, func(f Former) bool { return f.Name == name })
	if at < 0 {
		return losses
	}
	losses = l.Former[at].Losses
	losses.DropAll(l.Former[at].Declared)
	l.Former = slices.Delete(l.Former, at, at+1)
	return losses
}

// RevokeFormer takes back the loss of a job that a former consumer has given up, and reports whether there was one.
func (l *Ledger) RevokeFormer(seq uint64) (revoked bool) {
	for i := range l.Former {
		if l.Former[i].Losses.Revoke(seq, seq, func(losscause.Cause, uint64) bool { return true }) {
			revoked = true
		}
	}
	return revoked
}

// Clear clears the losses of a former consumer up to a log index. The name "" stands for all losses without a name.
func (l *Ledger) Clear(name string, index uint64) {
	for i := range l.Former {
		if l.Former[i].Name == name {
			l.Former[i].Losses.Clear(index)
		}
	}
	if name == "" {
		for _, r := range l.nameless() {
			r.Clear(index)
		}
		l.Schedules.Clear(index)
	}
}

func (l *Ledger) nameless() [3]*consumerloss.Record {
	return [...]*consumerloss.Record{&l.Refused, &l.Unclaimed, &l.Folded}
}

// Memory returns the estimated RAM in bytes. l may be nil.
func (l *Ledger) Memory() int64 {
	if l == nil {
		return 0
	}
	const ledgerBytes, formerBytes = 200, 48
	bytes := ledgerBytes + l.Letters.memory() + l.Schedules.Memory()
	for _, r := range l.nameless() {
		bytes += r.Memory()
	}
	for i := range l.Former {
		bytes += int64(formerBytes+len(l.Former[i].Name)) + l.Former[i].Losses.Memory()
	}
	return bytes
}

// AppendCounters appends the numbers that a summary of the state covers.
func (l *Ledger) AppendCounters(dst []uint64) []uint64 {
	for _, r := range l.nameless() {
		dst = r.AppendCounters(dst)
	}
	dst = l.Schedules.AppendCounters(dst)
	return append(dst, uint64(len(l.Former)), l.Letters.total)
}

// extended begins the encoding of a ledger that has a part from level 8: Schedules, or declared causes. Any other
// encoding begins with a flag, which is 0 or 1.
const extended = 2

// Append encodes the ledger for a checkpoint.
func (l *Ledger) Append(dst []byte) []byte {
	isExtended := !l.Schedules.IsZero() || slices.ContainsFunc(l.Former, func(f Former) bool { return f.Declared != 0 })
	if isExtended {
		dst = appendRecord(append(dst, extended), &l.Schedules)
	}
	for _, r := range l.nameless() {
		dst = appendRecord(dst, r)
	}
	dst = binary.AppendUvarint(dst, uint64(len(l.Former)))
	for i := range l.Former {
		dst = appendRecord(protocol.AppendText(dst, l.Former[i].Name), &l.Former[i].Losses)
		if isExtended {
			dst = binary.AppendUvarint(dst, uint64(l.Former[i].Declared))
		}
	}
	return l.Letters.append(dst)
}

// Restore decodes the result of Append.
func (l *Ledger) Restore(in *protocol.Reader) {
	isExtended := len(in.Rest) > 0 && in.Rest[0] == extended
	if isExtended {
		in.Byte()
		l.Schedules = readRecord(in)
	}
	for _, r := range l.nameless() {
		*r = readRecord(in)
	}
	for left := in.Uvarint(); left > 0 && !in.Failed() && len(l.Former) < maxFormer; left-- {
		former := Former{Name: readText(in), Losses: readRecord(in)}
		if isExtended {
			former.Declared = losscause.Set(in.Uvarint())
		}
		l.Former = append(l.Former, former)
	}
	l.Letters.restore(in)
}

func appendRecord(dst []byte, r *consumerloss.Record) []byte {
	dst = r.Append(command.AppendFlag(dst, !r.IsZero()))
	return r.AppendRevocable(command.AppendFlag(dst, r.HasRevocable()))
}

func readRecord(in *protocol.Reader) (r consumerloss.Record) {
	if in.Byte() == 1 {
		r.Restore(in)
	}
	if in.Byte() == 1 {
		r.RestoreRevocable(in)
	}
	return r
}

func readText(in *protocol.Reader) string { return string(in.Bytes(in.Uvarint())) }
