// Package pubheader extracts the headers that decide how the state machine treats a publish. It has
// no state. The results alias the header block, so the caller must not keep them beyond the entry.
package pubheader

import (
	"bytes"
	"math"

	"holdfast/internal/header"
	"holdfast/node/machine/internal/schema"
)

// Headers are the values of those headers. A missing header is nil. If a header occurs twice, the
// first occurrence counts.
type Headers struct {
	ID                 []byte
	RequestDigest      []byte
	ExpectedStream     []byte
	ExpectedLastID     []byte
	ExpectedLastSeq    []byte
	ExpectedSubjectSeq []byte
	ExpectedSubject    []byte
	Rollup             []byte
	TTL                []byte
	Source             []byte
	Increment          []byte
	AtomicBatch        []byte
	RollupOfSubject    bool // Rollup is "sub"; any other valid value is "all"

	Schedule       []byte
	ScheduleTTL    []byte
	ScheduleRollup []byte
	ScheduleTarget []byte
	ScheduleSource []byte
	ScheduleNext   []byte
	Scheduler      []byte
}

// None is the Headers of a message without a header block. It must not be modified.
var None Headers

// Read parses a header block. It does not allocate.
func (h *Headers) Read(block []byte) {
	*h = Headers{}
	for s := header.Scan(block); s.Next(); {
		if field := h.field(s.Name()); field != nil && *field == nil {
			*field = s.Value()
		}
	}
	h.RollupOfSubject = len(h.Rollup) > 0 && bytes.EqualFold(h.Rollup, []byte(schema.RollupSubject))
}

func (h *Headers) field(key []byte) *[]byte {
	switch string(key) {
	case schema.HeaderMsgID:
		return &h.ID
	case header.RequestDigest:
		return &h.RequestDigest
	case schema.HeaderExpectedStream:
		return &h.ExpectedStream
	case schema.HeaderExpectedLastMsgID:
		return &h.ExpectedLastID
	case schema.HeaderExpectedLastSeq:
		return &h.ExpectedLastSeq
	case schema.HeaderExpectedSubjectSeq:
		return &h.ExpectedSubjectSeq
	case schema.HeaderExpectedSubject:
		return &h.ExpectedSubject
	case schema.HeaderRollup:
		return &h.Rollup
	case schema.HeaderTTL:
		return &h.TTL
	case schema.HeaderStreamSource:
		return &h.Source
	case schema.HeaderIncrement:
		return &h.Increment
	case schema.HeaderBatchID:
		return &h.AtomicBatch
	case schema.HeaderSchedule:
		return &h.Schedule
	case schema.HeaderScheduleTTL:
		return &h.ScheduleTTL
	case schema.HeaderScheduleRollup:
		return &h.ScheduleRollup
	case schema.HeaderScheduleTarget:
		return &h.ScheduleTarget
	case schema.HeaderScheduleSource:
		return &h.ScheduleSource
	case schema.HeaderScheduleNext:
		return &h.ScheduleNext
	case schema.HeaderScheduler:
		return &h.Scheduler
	}
	return nil
}

// DeletesKey reports whether a header block is that of the marker which deletes a key of a bucket.
func DeletesKey(block []byte) bool { return string(header.Value(block, "KV-Operation")) == "DEL" }

// ParseSequence parses a decimal number as the NATS server does. For malformed input it returns
// math.MaxUint64, which equals no sequence.
func ParseSequence(digits []byte) uint64 {
	var n uint64
	for _, c := range digits {
		if c < '0' || c > '9' {
			return math.MaxUint64
		}
		n = n*10 + uint64(c-'0')
	}
	return n
}

// ValidIncrement reports whether a value is an integer that big.Int parses in base 10.
func ValidIncrement(digits []byte) bool {
	if len(digits) > 0 && (digits[0] == '+' || digits[0] == '-') {
		digits = digits[1:]
	}
	for _, c := range digits {
		if c < '0' || c > '9' {
			return false
		}
	}
	return len(digits) > 0
}

// SourceOf returns the stream that a message was sourced from and its sequence there, as its header
// block records them. The stream is empty if the message was not sourced.
func SourceOf(block []byte) (stream string, seq uint64) {
	var h Headers
	h.Read(block)
	fields := bytes.SplitN(h.Source, []byte(" "), 3) // a name may contain other white space
	if len(fields) < 2 {
		return "", 0
	}
	return string(fields[0]), ParseSequence(fields[1])
}
