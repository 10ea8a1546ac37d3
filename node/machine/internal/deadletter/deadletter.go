// Package deadletter holds the replicated record of one consumer's dead letters.
//
// A letter waits from the moment at which the consumer gives a message up until the copy is stored. The
// waiting letters are exactly the given-up messages of the consumer's inflight.Tracker, so a Record adds
// only their reasons, two totals, and the obstacle that the leader has reported.
package deadletter

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/ram"
	"holdfast/protocol"
)

// Key is the key in a consumer's metadata whose value is the subject of its dead letters.
const Key = "holdfast.dead_letter"

// The reasons for giving a message up. The client's own text may follow Terminated.
const (
	MaxDeliver = "max_deliver"
	Terminated = "terminated"
	// Unknown is for a message that was terminated before the Record existed, as in a restored backup.
	Unknown = "unknown"
)

// SubjectOf returns the subject of a consumer's dead letters. It returns "" if the consumer has none, or
// if its ack policy never gives a message up.
func SubjectOf(config *server.ConsumerConfig) string {
	if config.AckPolicy != server.AckExplicit && config.AckPolicy != server.AckAll {
		return ""
	}
	return config.Metadata[Key]
}

// Record is the state of one consumer's dead letters. The zero value is empty.
type Record struct {
	Stored uint64 // letters whose copy was stored
	Lost   uint64 // letters that stopped waiting without a copy
	// Obstacle says why the leader cannot store the waiting letters, or is "".
	Obstacle string

	reasons   map[uint64]string // by stream sequence
	textBytes int64             // of the reasons
	peak      int               // see ram.Shrunk
}

// Add records the reason of a new letter.
func (r *Record) Add(seq uint64, reason string) {
	r.Forget(seq)
	ram.SetIn(&r.reasons, seq, reason)
	r.textBytes += ram.TextBytes(len(reason))
}

// Forget drops the reason of a letter that no longer waits.
func (r *Record) Forget(seq uint64) {
	if reason, ok := r.reasons[seq]; ok {
		delete(r.reasons, seq)
		r.textBytes -= ram.TextBytes(len(reason))
	}
}

// ForgetAll drops all reasons.
func (r *Record) ForgetAll() { r.reasons, r.textBytes = nil, 0 }

// Reason returns why a message was given up after so many deliveries, by a consumer with that limit.
func (r *Record) Reason(seq uint64, deliveries uint32, maxDeliver int) string {
	if reason, ok := r.reasons[seq]; ok {
		return reason
	}
	if maxDeliver > 0 && int(deliveries) >= maxDeliver {
		return MaxDeliver
	}
	return Unknown
}

// Measure frees memory that the record no longer needs, and returns its estimated RAM in bytes.
func (r *Record) Measure() int64 {
	const recordBytes, reasonBytes = 64, 60
	r.reasons = ram.Shrunk(r.reasons, &r.peak)
	return recordBytes + int64(r.peak*reasonBytes+len(r.Obstacle)) + r.textBytes
}

// Append encodes the record for a checkpoint. It appends nothing for an empty record, and a record is
// empty below cluster level 3.
func (r *Record) Append(dst []byte) []byte {
	if r.Stored == 0 && r.Lost == 0 && r.Obstacle == "" && len(r.reasons) == 0 {
		return dst
	}
	dst = protocol.AppendText(binary.AppendUvarint(binary.AppendUvarint(dst, r.Stored), r.Lost), r.Obstacle)
	previous := uint64(0)
	for _, seq := range slices.Sorted(maps.Keys(r.reasons)) {
		dst = protocol.AppendText(binary.AppendUvarint(dst, seq-previous), r.reasons[seq])
		previous = seq
	}
	return dst
}

// Restore decodes the result of Append, which is the rest of from.
func (r *Record) Restore(from *protocol.Reader) {
	if len(from.Rest) == 0 {
		return
	}
	r.Stored, r.Lost, r.Obstacle = from.Uvarint(), from.Uvarint(), string(from.Bytes(from.Uvarint()))
	for seq := uint64(0); len(from.Rest) > 0 && !from.Failed(); {
		seq += from.Uvarint()
		r.Add(seq, string(from.Bytes(from.Uvarint())))
	}
}
