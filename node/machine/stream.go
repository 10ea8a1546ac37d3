package machine

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/admission"
	"holdfast/node/machine/internal/dedup"
	"holdfast/node/machine/internal/fastbatch"
	"holdfast/node/machine/internal/ledger"
	"holdfast/node/machine/internal/msgstore"
	"holdfast/node/machine/internal/schedules"
	"holdfast/node/machine/internal/sources"
)

// Stream is one stream. It connects the components that hold the stream's state, and keeps its
// consumers in step with its messages. Its methods report the state after the last applied entry.
type Stream struct {
	machine     *Machine
	account     *Account
	incarnation Incarnation
	config      *server.StreamConfig // never changed in place
	encoded     []byte               // config as JSON
	configSum   uint32               // checksum of encoded, for Summary
	intended    losscause.Set        // the causes that config declares as intended
	circular    []bool               // caches validate.CircularSources
	created     int64                // timestamp
	deleted     bool
	intake      bool // the stream is being restored from a backup; see intake.go
	mirrorReady bool // see MirrorReady
	migration   Migration
	identities  sources.Identities

	firstAccount *Account // nil unless the stream has moved; see FirstAccount

	messages  msgstore.Store
	dedup     dedup.Window
	schedules schedules.Table
	sources   sources.Table
	fast      fastbatch.Table
	admission admission.Checker
	consumers consumerSet
	cursors   *streamCursors   // nil without cursors; not part of the replicated state
	watches   []*LossWatch     // not part of the replicated state
	ledger    *ledger.Ledger   // nil until the stream has counted something; see ledger.go
	pushback  *ledger.Pushback // nil unless the stream has refused a publisher since it took a message; not replicated
	review    review
	displaced int64 // see Displaced; not replicated
	expiry    expiryTimes

	storedIn uint64 // the last entry that has an EventStored for the stream
	purging  bool   // messages are being removed in bulk, which causes no EventTerminated
	changed  streamChanges
	memory   memoryShare

	consumerMemory int64 // the sum of their shares
}

// Incarnation distinguishes this stream from others with the same name.
func (s *Stream) Incarnation() Incarnation { return s.incarnation }

// Name is the stream's name.
func (s *Stream) Name() string { return s.config.Name }

// Account is the account that the stream belongs to.
func (s *Stream) Account() *Account { return s.account }

// Config is the configuration in force. It must not be changed.
func (s *Stream) Config() *server.StreamConfig { return s.config }

// Created is when the stream was created.
func (s *Stream) Created() time.Time { return s.messages.Time(s.created) }

// LastSeq is the sequence of the last message that was stored.
func (s *Stream) LastSeq() uint64 { return s.messages.LastSeq() }

// State returns the stream's numbers as the NATS server reports them. The
// lists of subjects and of deleted sequences are left out: see Subjects and
// Deleted.
func (s *Stream) State() server.StreamState {
	state := server.StreamState{
		Msgs: s.messages.Count(), Bytes: s.messages.Bytes(), FirstSeq: s.messages.FirstSeq(), LastSeq: s.messages.LastSeq(),
		NumSubjects: s.messages.Subjects().Len(), Consumers: s.consumers.public,
	}
	if s.messages.Count() > 0 {
		state.FirstTime = s.messages.Time(s.messages.TimestampOf(s.messages.FirstSeq()))
	}
	if s.messages.LastTimestamp() != 0 {
		state.LastTime = s.messages.Time(s.messages.LastTimestamp())
	}
	if s.messages.LastSeq() >= s.messages.FirstSeq() && s.messages.LastSeq() > 0 {
		state.NumDeleted = int(min(s.messages.LastSeq()-s.messages.FirstSeq()+1-s.messages.Count(), math.MaxInt))
	}
	return state
}

// Deleted returns the sequences between the first and the last that have no
// message.
func (s *Stream) Deleted() []uint64 {
	first, last := s.messages.FirstSeq(), s.messages.LastSeq()
	if last == 0 {
		return nil
	}
	return s.messages.Index().AppendGaps(make([]uint64, 0, last+1-first-s.messages.Count()), first, last)
}

// Message finds the message with that sequence.
func (s *Stream) Message(seq uint64) (Stored, bool) { return s.messages.Message(seq) }

// LogTime returns the timestamp of the log, in nanoseconds, from which a live message has its date.
func (s *Stream) LogTime(seq uint64) int64 { return s.messages.LogTime(seq) }

// Last finds the last message of a subject, or of any subject that matches
// when it has wildcards.
func (s *Stream) Last(subject string) (Stored, bool) {
	if seq := s.messages.Last(subject); seq > 0 {
		return s.Message(seq)
	}
	return Stored{}, false
}

// LastOfLiteral finds the last message of exactly that subject. The subject may look like a filter,
// because a client can publish to such a subject.
func (s *Stream) LastOfLiteral(subject string) (Stored, bool) {
	return s.Message(s.messages.LastOfLiteral([]byte(subject)))
}

// Next finds the first message at or after a sequence whose subject matches
// the filter; an empty filter matches all.
func (s *Stream) Next(from uint64, filter string) (Stored, bool) {
	if seq, ok := s.messages.NextVisible(from, filter); ok {
		return s.Message(seq)
	}
	return Stored{}, false
}

// Subjects returns the subjects that match the filter and have messages, in
// order; an empty filter matches all.
func (s *Stream) Subjects(filter string) []SubjectCount {
	all, _ := s.SubjectPage(filter, 0, s.messages.Subjects().IDs())
	slices.SortFunc(all, func(a, b SubjectCount) int { return cmp.Compare(a.Subject, b.Subject) })
	return all
}

// Consumers returns the stream's consumers, ordered by name.
func (s *Stream) Consumers() []*Consumer {
	all := slices.Clone(s.consumers.all)
	slices.SortFunc(all, func(a, b *Consumer) int { return cmp.Compare(a.name, b.name) })
	return all
}

// ConsumerCount is how many consumers the stream has.
func (s *Stream) ConsumerCount() int { return len(s.consumers.all) }

// Consumer returns the consumer of that name, or nil.
func (s *Stream) Consumer(name string) *Consumer { return s.consumers.byName[name] }

// LastOfEach returns, in ascending order, the last message at or below upTo of every subject that a
// filter matches (MultiLastSeqs of the NATS server). It reports false if there are more than most.
func (s *Stream) LastOfEach(filters []string, upTo uint64, most int) ([]LastOf, bool) {
	return s.messages.LastOfEach(filters, upTo, most)
}

// Seek finds the first message at or after from whose subject is wanted. It inspects at most most
// messages. Next is the sequence at which to continue, whether or not it found a message.
func (s *Stream) Seek(from uint64, wanted func(subject string) bool, most int) (stored Stored, found bool, next uint64) {
	return s.messages.Seek(from, wanted, most)
}

// SubjectPage returns at most most of the results of Subjects, from an offset on, and their total
// number. They are not sorted, but their order is stable while no subject comes or goes.
func (s *Stream) SubjectPage(filter string, offset, most int) (page []SubjectCount, total int) {
	total = s.EachSubject(filter, offset, most, func(c SubjectCount) { page = append(page, c) })
	return page, total
}

// EachSubject is SubjectPage with a function that visits each subject of the page.
func (s *Stream) EachSubject(filter string, offset, most int, visit func(SubjectCount)) (total int) {
	return s.messages.EachSubject(filter, offset, most, visit)
}

// SequenceAt returns the sequence of the first message at or after a date. If there is none, it
// returns the sequence of the next message.
func (s *Stream) SequenceAt(date int64) uint64 { return s.messages.SequenceAt(date) }

// Pending counts the messages at or after a sequence whose subject matches one of the
// filters; no filters, or an empty one, match all.
func (s *Stream) Pending(from uint64, filters ...string) uint64 {
	return s.messages.Pending(from, filters)
}

// MostConcerned returns an upper bound for the number of consumers that one message concerns, plus the
// lists of MQTT sessions that its removal has to search. Members may return different bounds.
func (s *Stream) MostConcerned() int {
	return s.consumers.mostConcerned() + s.machine.mqtt.RemovalCost(s.incarnation)
}
