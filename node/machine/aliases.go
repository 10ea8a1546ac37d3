package machine

import (
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/admission"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/fastbatch"
	"holdfast/node/machine/internal/msgstore"
	"holdfast/node/machine/internal/msgttl"
	"holdfast/node/machine/internal/nanos"
	"holdfast/node/machine/internal/schedules"
	"holdfast/node/machine/internal/sources"
	"holdfast/node/machine/internal/wildcard"
)

// This file exports the names that are defined in internal packages. Their documentation is there.

// The encoding of entries. See internal/command.
type (
	// Batch builds the data of a log entry: a timestamp and commands. Each command has a slot,
	// which is the index of its Result. Call Reset before the first use.
	Batch = command.Batch
	// Incarnation identifies a stream or a consumer for all time. Zero identifies nothing.
	Incarnation = command.Incarnation
	// Message is a message as the log stores it.
	Message = command.Message
	// Location says where the bytes of a message are in the log.
	Location = command.Location
	// Stored describes a message of a stream, without its bytes.
	Stored = command.Stored
	// Moved is a message that log compaction is to move.
	Moved = command.Moved
	// Receipt records that an entry carries out forwarded messages of clients.
	Receipt = command.Receipt
	// Ack is the response to one delivery.
	Ack = command.Ack
	// AckKind says how a client responded to a delivery.
	AckKind = command.AckKind
	// PrefaceKind is the kind of the precondition of a publish.
	PrefaceKind = command.PrefaceKind
	// CounterBase says how a precondition identifies the base message of a counter.
	CounterBase = command.CounterBase
	// ScheduleFlaw says what is wrong with the pattern of a schedule.
	ScheduleFlaw = command.ScheduleFlaw
	// FastMember identifies a publish as a message of a fast-ingest batch.
	FastMember = command.FastMember
	// Origin says where the message of a mirror or a source comes from.
	Origin = command.Origin
	// AccountLimits says how much an account may use.
	AccountLimits = command.AccountLimits
	// ConsumerBackup is a consumer as a backup stores it.
	ConsumerBackup = command.ConsumerBackup
)

// Results of queries.
type (
	// Captured is a complete checkpoint.
	Captured = checkpoint.Captured
	// LastOf is the last sequence of a subject.
	LastOf = msgstore.LastOf
	// SubjectCount is a subject with the number of its live messages.
	SubjectCount = msgstore.SubjectCount
	// FastBatch describes an open fast-ingest batch.
	FastBatch = fastbatch.Info
	// DueSchedule is a schedule whose time has come.
	DueSchedule = schedules.Schedule
)

const (
	// MaxSlots is the most commands that one batch holds.
	MaxSlots = command.MaxSlots
	// NoSlot is the Slot of a Receipt for messages that have no result of their own.
	NoSlot = command.NoSlot
	// MaxSubject is the longest subject of a stored message, in bytes.
	MaxSubject = admission.MaxSubject
	// MaxStamp is the highest timestamp of an entry, in nanoseconds since 1970 (the year 2223).
	// Apply fails for a higher one. The leader must stay far enough below it to keep assigning
	// timestamps while its clock stands still at its own limit.
	MaxStamp = nanos.Max
)

// The values of AckKind, PrefaceKind, CounterBase and ScheduleFlaw.
const (
	AckDone     = command.AckDone
	AckNak      = command.AckNak
	AckTerm     = command.AckTerm
	AckProgress = command.AckProgress
	AckReturn   = command.AckReturn

	PrefaceCounter  = command.PrefaceCounter
	PrefaceBroken   = command.PrefaceBroken
	PrefaceMarker   = command.PrefaceMarker
	PrefaceFire     = command.PrefaceFire
	PrefaceSchedule = command.PrefaceSchedule

	BaseSequence = command.BaseSequence
	BaseSlot     = command.BaseSlot
	BaseStamp    = command.BaseStamp

	ScheduleFine       = command.ScheduleFine
	ScheduleBadPattern = command.ScheduleBadPattern
	ScheduleBadZone    = command.ScheduleBadZone
	ScheduleNever      = command.ScheduleNever
)

// DecodeMessage decodes the bytes at a Location, which are the whole publish command.
func DecodeMessage(raw []byte) (Message, error) { return command.DecodeMessage(raw) }

// BatchFingerprint returns the first bytes of a batch, which distinguish it from other batches at the
// same log index. Read returns the first size bytes of the batch, or an error if it is shorter.
func BatchFingerprint(read func(size uint32) ([]byte, error)) ([]byte, error) {
	return command.Fingerprint(read)
}

// Covering returns a function that reports whether one of the patterns covers a subject, and the
// maximum number of comparisons that it makes. An empty list covers everything.
func Covering(patterns []string) (covers func(subject string) bool, looks int) {
	return wildcard.Covering(patterns)
}

// TTLSeconds returns the seconds of a Nats-TTL header. It returns -1 for "never", and 0 for a value
// that is empty, zero or malformed.
func TTLSeconds(value []byte) int64 { return msgttl.Seconds(value) }

// SourceName identifies a source within its stream, as the header Nats-Stream-Source does.
func SourceName(source *server.StreamSource) string { return sources.Name(source) }

// StreamIdentity distinguishes a stream from an earlier one with the same name (identity of the NATS
// server's streams). It is the first Stream.Identity.
func StreamIdentity(created time.Time) string {
	return sources.ShortHash(created.UTC().Format(time.RFC3339Nano))
}

// ConsumerHash returns the hash that the NATS server puts into the name of a sourcing consumer. The
// parts identify the stream that sources.
func ConsumerHash(parts ...string) string { return sources.ShortHash(strings.Join(parts, " ")) }
