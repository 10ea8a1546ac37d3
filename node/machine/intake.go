package machine

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/inflight"
	"holdfast/node/machine/internal/nanos"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/validate"
	"holdfast/protocol"
)

// An intake is a stream that is being restored from a backup. Until it is complete, it listens to no
// subject and cannot be found by name, but its name is reserved.
//
//  1. BeginIntake creates the stream (Result.Stream).
//  2. StoreFrom, with an empty source as for a mirror, stores each message with its original
//     sequence and time.
//  3. TakeConsumer creates each consumer with its state. Further commands add the rest of a large
//     state (ConsumerBackup.Parts).
//  4. EndIntake turns the intake into an ordinary stream. It reports EventStreamCreated, and
//     EventConsumerCreated for each consumer.
//
// Only DeleteStream aborts an intake. A new leader aborts the intakes that earlier leaders began.

// Intakes returns the account's streams that are being restored.
func (a *Account) Intakes() []*Stream {
	var all []*Stream
	for _, s := range a.intakes {
		all = append(all, s)
	}
	slices.SortFunc(all, byIncarnation)
	return all
}

// taken reports whether a stream or an intake has the name.
func (a *Account) taken(name string) bool { return a.streams[name] != nil || a.intakes[name] != nil }

// errSequence rejects a backup whose sequences leave no space to continue.
var errSequence = fmt.Errorf("a sequence is too large, maximum allowed is %d", uint64(validate.MaxSequence))

func (a *Account) beginIntake(body *protocol.Reader, result *Result) {
	first := body.Uvarint()
	config, err := validate.DecodeStream(rest(body))
	if err == nil {
		err = a.checkOrigins(config, false, a.machine.version)
	}
	switch {
	case err != nil:
	case a.taken(config.Name):
		err = server.NewJSStreamNameExistRestoreFailedError()
	case first > validate.MaxSequence:
		err = server.NewJSStreamRestoreError(errSequence)
	default:
		if err = a.admitSubjects(config.Subjects, nil); err == nil {
			err = a.quota.CheckStreamBytes(config)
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
	s.messages.StartAt(first)
	s.intake = true
	ram.SetIn(&a.intakes, config.Name, s)
	result.Stream, result.Created = s, true
}

// takeConsumer applies a command that restores a consumer of an intake.
func (s *Stream) takeConsumer(encoded []byte, result *Result) {
	var backup ConsumerBackup
	if err := command.DecodeJSON(encoded, &backup); err != nil {
		result.Err = server.NewJSInvalidJSONError(err)
		return
	}
	if !s.intake || backup.Config == nil || backup.State == nil {
		result.Err = server.NewJSBadRequestError()
		return
	}
	s.machine.createConsumer(s, server.ActionCreate, command.EncodeJSON(backup.Config), result)
	if result.Err == nil {
		result.Consumer.adopt(backup.State, result.Created)
	}
}

// adopt applies one part of a consumer's backup. Parts after the first only add unacknowledged messages.
func (c *Consumer) adopt(state *server.ConsumerState, first bool) {
	s := c.stream
	if first {
		c.skips = nil
		given := min(state.Delivered.Stream, s.messages.LastSeq())
		c.cursor, c.lastGiven = max(given+1, 1), given
		c.nextSeq = min(state.Delivered.Consumer, math.MaxInt64) + 1
		c.floorConsumer, c.floorStream = min(state.AckFloor.Consumer, c.nextSeq-1), min(state.AckFloor.Stream, given)
		c.countWaiting()
	}
	var seqs []uint64
	for seq, p := range state.Pending {
		if p != nil && seq > c.unacked.Last() && seq <= c.lastGiven && s.messages.Index().Has(seq) && p.Sequence > 0 && p.Sequence < c.nextSeq {
			seqs = append(seqs, seq)
		}
	}
	slices.Sort(seqs)
	now := s.machine.now
	for _, seq := range seqs {
		p := state.Pending[seq]
		tries := uint32(1 + min(state.Redelivered[seq], 1<<20))
		wait := c.wait(tries)
		if wait > 0 {
			wait = min(max(nanos.Add(min(max(s.messages.Timestamp(p.Timestamp), 0), MaxStamp)-now, wait), 1), wait)
		}
		c.unacked.Add(inflight.Delivery{Seq: seq, ConsumerSeq: p.Sequence, Count: tries, Due: dueIn(now, wait)})
	}
	for seq, tries := range state.Redelivered {
		if _, pending := state.Pending[seq]; !pending && seq <= c.lastGiven && s.messages.Index().Has(seq) {
			c.unacked.Exhaust(seq, uint32(min(tries, math.MaxUint32)))
		}
	}
	s.consumers.index(c)
	c.touch()
}

func dueIn(now, wait int64) int64 {
	if wait <= 0 {
		return 0
	}
	return nanos.Add(now, wait)
}

// Backup returns the consumer as a backup stores it.
func (c *Consumer) Backup() *ConsumerBackup {
	config := *c.config
	config.Name = c.name
	state := &server.ConsumerState{
		Delivered: server.SequencePair{Consumer: c.nextSeq - 1, Stream: c.lastGiven},
		AckFloor:  server.SequencePair{Consumer: c.floorConsumer, Stream: c.floorStream},
	}
	c.unacked.Each(func(d *inflight.Delivery) {
		ram.SetIn(&state.Pending, d.Seq, &server.Pending{Sequence: d.ConsumerSeq, Timestamp: c.stream.messages.Date(d.Due - c.wait(d.Count))})
		if d.Count > 1 {
			ram.SetIn(&state.Redelivered, d.Seq, uint64(d.Count-1))
		}
	})
	for seq, tries := range c.unacked.Exhausted() {
		ram.SetIn(&state.Redelivered, seq, uint64(tries))
	}
	return &ConsumerBackup{Config: &config, State: state}
}

// endIntake turns an intake into an ordinary stream.
func (s *Stream) endIntake(last uint64, result *Result) {
	a := s.account
	switch {
	case !s.intake:
		result.Err = server.NewJSStreamRestoreError(errors.New("the stream is not being restored"))
		return
	case last > validate.MaxSequence:
		result.Err = server.NewJSStreamRestoreError(errSequence)
		return
	}
	if result.Err = a.admitSubjects(s.config.Subjects, nil); result.Err != nil {
		return
	}
	s.messages.SkipTo(last)
	s.sources.DropUnused() // a source without messages in the backup starts like a new one
	s.sources.Mark(s.config.Sources, s.messages.FirstSeq(), s.messages.LastTimestamp())
	s.intake = false
	delete(a.intakes, s.config.Name)
	a.register(s)
	s.touch()
	s.machine.event(Event{Kind: EventStreamCreated, Stream: s})
	for _, c := range s.consumers.all {
		s.machine.event(Event{Kind: EventConsumerCreated, Stream: s, Consumer: c})
	}
}
