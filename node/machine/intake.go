package machine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/protocol"
)

// An intake is a stream that is being filled from a backup. Until it is whole it
// has no subjects, nobody finds it by its name, and the name is taken.
//
//  1. BeginIntake makes the stream (Result.Stream).
//  2. StoreFrom, with an empty source as for a mirror, stores each message under
//     the sequence and time that it had.
//  3. TakeConsumer makes each consumer, with what it had been given and answered. If much
//     is not answered, more of them add the rest (ConsumerBackup.Parts).
//  4. EndIntake makes the stream one like any other: EventStreamCreated, and
//     EventConsumerCreated for its consumers, tell so.
//
// DeleteStream gives an intake up. Nothing else ends it: whoever begins to lead
// gives up those that somebody else has begun.

// BeginIntake begins to fill a stream whose first sequence is first, or 0 when it
// never had a message.
func (b *Batch) BeginIntake(config *server.StreamConfig, first uint64) int {
	body := binary.AppendUvarint(protocol.AppendText(nil, b.account), first)
	return b.add(opBeginIntake, append(body, encodeJSON(config)...))
}

// ConsumerBackup is a consumer as a backup has it. As with the NATS server, a message that
// was given up at MaxDeliver is in State.Redelivered and not in State.Pending.
type ConsumerBackup struct {
	Config *server.ConsumerConfig `json:"config"`
	State  *server.ConsumerState  `json:"state"`
}

// Parts returns the backup as several, each with at most so many messages that are not
// answered: with hundreds of thousands one would take long to apply.
func (b *ConsumerBackup) Parts(most int) []*ConsumerBackup {
	unanswered := slices.AppendSeq(slices.Collect(maps.Keys(b.State.Pending)), maps.Keys(b.State.Redelivered))
	slices.Sort(unanswered)
	unanswered = slices.Compact(unanswered)
	if len(unanswered) <= most {
		return []*ConsumerBackup{b}
	}
	var parts []*ConsumerBackup
	for seqs := range slices.Chunk(unanswered, most) {
		state := *b.State
		state.Pending, state.Redelivered = make(map[uint64]*server.Pending, len(seqs)), make(map[uint64]uint64)
		for _, seq := range seqs {
			if p, ok := b.State.Pending[seq]; ok {
				state.Pending[seq] = p
			}
			if again, ok := b.State.Redelivered[seq]; ok {
				state.Redelivered[seq] = again
			}
		}
		parts = append(parts, &ConsumerBackup{Config: b.Config, State: &state})
	}
	return parts
}

// TakeConsumer makes a consumer of an intake.
func (b *Batch) TakeConsumer(stream Incarnation, backup *ConsumerBackup) int {
	return b.add(opTakeConsumer, append(stream.append(nil), encodeJSON(backup)...))
}

// EndIntake ends the filling of a stream. Its last sequence becomes at least last.
func (b *Batch) EndIntake(stream Incarnation, last uint64) int {
	return b.add(opEndIntake, binary.AppendUvarint(stream.append(nil), last))
}

// Intakes returns the streams of the account that are being filled.
func (a *Account) Intakes() []*Stream {
	var all []*Stream
	for _, s := range a.intakes {
		all = append(all, s)
	}
	slices.SortFunc(all, byIncarnation)
	return all
}

// taken reports whether a stream, if only one that is being filled, has the name.
func (a *Account) taken(name string) bool { return a.streams[name] != nil || a.intakes[name] != nil }

// errSequence refuses a backup of a stream that has come further than another could go on.
var errSequence = fmt.Errorf("a sequence is too large, maximum allowed is %d", uint64(maxSequence))

func (a *Account) beginIntake(body *protocol.Reader, result *Result) {
	first := body.Uvarint()
	config, err := decodeStreamConfig(rest(body))
	if err == nil {
		err = a.checkOrigins(config, false, a.machine.version)
	}
	switch {
	case err != nil:
	case a.taken(config.Name):
		err = server.NewJSStreamNameExistRestoreFailedError()
	case first > maxSequence:
		err = server.NewJSStreamRestoreError(errSequence)
	default:
		if err = a.admitSubjects(config.Subjects, nil); err == nil {
			err = a.checkStreamBytes(config)
		}
		if err == nil {
			err = a.admitStream(config)
		}
	}
	if err != nil {
		result.Err = err
		return
	}
	s := a.newStream(config)
	if first > 0 {
		s.first, s.last = first, first-1
	}
	s.intake = true
	setIn(&a.intakes, config.Name, s)
	result.Stream, result.Created = s, true
}

// takeConsumer applies a command that makes a consumer of an intake.
func (s *Stream) takeConsumer(encoded []byte, result *Result) {
	var backup ConsumerBackup
	if err := decodeJSON(encoded, &backup); err != nil {
		result.Err = server.NewJSInvalidJSONError(err)
		return
	}
	if !s.intake || backup.Config == nil || backup.State == nil {
		result.Err = server.NewJSBadRequestError()
		return
	}
	s.machine.createConsumer(s, server.ActionCreate, encodeJSON(backup.Config), result)
	if result.Err == nil {
		result.Consumer.adopt(backup.State, result.Created)
	}
}

// adopt takes over what a consumer was given and has answered. Behind the first part it is
// more of what is not answered.
func (c *Consumer) adopt(state *server.ConsumerState, first bool) {
	s := c.stream
	if first {
		c.skips = nil
		given := min(state.Delivered.Stream, s.last)
		c.cursor, c.lastGiven = max(given+1, 1), given
		c.nextSeq = min(state.Delivered.Consumer, math.MaxInt64) + 1
		c.floorConsumer, c.floorStream = min(state.AckFloor.Consumer, c.nextSeq-1), min(state.AckFloor.Stream, given)
		c.countWaiting()
	}
	var seqs []uint64
	for seq, p := range state.Pending {
		if p != nil && seq > c.pending.last() && seq <= c.lastGiven && s.index.has(seq) && p.Sequence > 0 && p.Sequence < c.nextSeq {
			seqs = append(seqs, seq)
		}
	}
	slices.Sort(seqs)
	now := s.machine.now
	for _, seq := range seqs {
		p := state.Pending[seq]
		tries := uint32(1 + min(state.Redelivered[seq], 1<<20))
		d := delivered{seq: seq, first: p.Sequence, tries: tries}
		if tries > 1 {
			c.redelivered++
		}
		wait := c.wait(tries)
		if wait > 0 {
			wait = min(max(later(min(max(p.Timestamp, 0), MaxStamp)-now, wait), 1), wait)
		}
		c.arm(&d, dueIn(now, wait))
		c.pending.append(d)
	}
	for seq, tries := range state.Redelivered {
		if _, pending := state.Pending[seq]; !pending && seq <= c.lastGiven && s.index.has(seq) {
			setIn(&c.exhausted, seq, uint32(min(tries, math.MaxUint32)))
		}
	}
	s.list(c)
	c.touch()
}

func dueIn(now, wait int64) int64 {
	if wait <= 0 {
		return 0
	}
	return later(now, wait)
}

// Backup is the consumer as a backup has it.
func (c *Consumer) Backup() *ConsumerBackup {
	config := *c.config
	config.Name = c.name
	state := &server.ConsumerState{
		Delivered: server.SequencePair{Consumer: c.nextSeq - 1, Stream: c.lastGiven},
		AckFloor:  server.SequencePair{Consumer: c.floorConsumer, Stream: c.floorStream},
	}
	c.pending.each(func(d *delivered) {
		setIn(&state.Pending, d.seq, &server.Pending{Sequence: d.first, Timestamp: d.due - c.wait(d.tries)})
		if d.tries > 1 {
			setIn(&state.Redelivered, d.seq, uint64(d.tries-1))
		}
	})
	for seq, tries := range c.exhausted {
		setIn(&state.Redelivered, seq, uint64(tries))
	}
	return &ConsumerBackup{Config: &config, State: state}
}

// endIntake makes the stream one like any other.
func (s *Stream) endIntake(last uint64, result *Result) {
	a := s.account
	switch {
	case !s.intake:
		result.Err = server.NewJSStreamRestoreError(errors.New("the stream is not being restored"))
		return
	case last > maxSequence:
		result.Err = server.NewJSStreamRestoreError(errSequence)
		return
	}
	if result.Err = a.admitSubjects(s.config.Subjects, nil); result.Err != nil {
		return
	}
	s.skipTo(last)
	maps.DeleteFunc(s.origins, func(_ string, state *originState) bool { return state.seq == 0 })
	s.markOrigins() // those of which the backup has nothing come now
	s.intake = false
	delete(a.intakes, s.config.Name)
	a.register(s)
	s.touch()
	s.machine.event(Event{Kind: EventStreamCreated, Stream: s})
	for _, c := range s.consumers {
		s.machine.event(Event{Kind: EventConsumerCreated, Stream: s, Consumer: c})
	}
}
