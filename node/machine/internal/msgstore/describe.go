package msgstore

import (
	"time"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/msgindex"
)

// TimestampOf returns the time of a live message.
func (s *Store) TimestampOf(seq uint64) int64 {
	r, _ := s.index.Get(seq)
	return r.Time()
}

// Date returns the date of a timestamp of the stream.
func (s *Store) Date(timestamp int64) int64 { return s.calendar.Date(s.stream.Index(), timestamp) }

// Time is Date as a time in UTC.
func (s *Store) Time(timestamp int64) time.Time { return time.Unix(0, s.Date(timestamp)).UTC() }

// Timestamp undoes Date.
func (s *Store) Timestamp(date int64) int64 { return s.calendar.Timestamp(s.stream.Index(), date) }

// LogTime returns the timestamp of a live message.
func (s *Store) LogTime(seq uint64) int64 {
	r, _ := s.index.Get(seq)
	return r.Time()
}

// SequenceAt returns the first live sequence at or after a date, or else the next sequence to be assigned.
func (s *Store) SequenceAt(date int64) uint64 {
	if seq, ok := s.index.SequenceAt(s.Timestamp(date)); ok {
		return seq
	}
	return s.last + 1
}

// LastBeforeEntry returns the sequence before the newest messages that lie in that log entry or a later one.
// Without such messages, it returns the last sequence.
func (s *Store) LastBeforeEntry(entry uint64) uint64 {
	if seq, ok := s.index.TailFrom(entry); ok {
		return seq - 1
	}
	return s.last
}

// Describe returns the public description of a live message.
func (s *Store) Describe(seq uint64, r *msgindex.Record) command.Stored {
	return command.Stored{Seq: seq, Stamp: s.Date(r.Time()), Location: s.Locate(r)}
}

// Locate returns the place of a message's command in the log. The index does not store the length
// of the command, because it follows from the record.
func (s *Store) Locate(r *msgindex.Record) command.Location {
	subject := len(s.subjects.Name(r.Subject))
	return command.Location{Index: r.Entry, Offset: r.Offset, Size: uint32(command.PublishSize(s.stream, subject, r.Content))}
}

// Size returns the bytes that the NATS server counts for a message. Its file store and its memory
// store frame a message differently (fileStoreMsgSizeRaw, memStoreMsgSizeRaw). Subject is the length
// of the subject. Content includes the length field of a header.
func (s *Store) Size(subject int, content uint32) uint64 {
	size := uint64(subject) + uint64(content>>1)
	if s.inMemory {
		return size + 16 - uint64(content&1)*command.HeaderLengthSize
	}
	return size + 30
}

// PlainSize returns the length of a message's subject, header and payload.
func (s *Store) PlainSize(r *msgindex.Record) int {
	return len(s.subjects.Name(r.Subject)) + int(r.Content>>1) - int(r.Content&1)*command.HeaderLengthSize
}
