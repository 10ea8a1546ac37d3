package machine

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/validate"
	"holdfast/protocol"
)

// An intake is a stream that is being restored from a backup. Until it is complete, it listens to no
// subject and cannot be found by name, but its name is reserved.
//
//  1. BeginIntake creates the stream (Result.Stream). It deletes one that YieldsToRestore.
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
	return slices.SortedFunc(maps.Values(a.intakes), byIncarnation)
}

// taken reports whether a stream or an intake has the name.
func (a *Account) taken(name string) bool { return a.streams[name] != nil || a.intakes[name] != nil }

// errSequence rejects a backup whose sequences leave no space to continue.
var errSequence = fmt.Errorf("a sequence is too large, maximum allowed is %d", uint64(validate.MaxSequence))

func (a *Account) beginIntake(body *protocol.Reader, result *Result) *server.ApiError {
	first := body.Uvarint()
	config, err := validate.DecodeStream(rest(body))
	if err == nil {
		err = a.checkOrigins(config, false, a.machine.version)
	}
	if err != nil {
		return err
	}
	old := a.streams[config.Name]
	switch {
	case a.intakes[config.Name] != nil, old != nil && !old.YieldsToRestore():
		return server.NewJSStreamNameExistRestoreFailedError()
	case first > validate.MaxSequence:
		return server.NewJSStreamRestoreError(errSequence)
	}
	if err := cmp.Or(a.admitSubjects(config.Subjects, old), a.CheckNewStream(config)); err != nil {
		return err
	}
	if old != nil {
		a.machine.deleteStream(old)
	}
	a.machine.declared.ForgetStream(a.name, config.Name) // the definitions apply anew, however the restore ends
	s := a.newStream(config)
	s.messages.StartAt(first)
	s.intake = true
	ram.SetIn(&a.intakes, config.Name, s)
	result.Stream, result.Created = s, true
	return nil
}

// takeConsumer applies a command that restores a consumer of an intake.
func (s *Stream) takeConsumer(encoded []byte, result *Result) *server.ApiError {
	var backup ConsumerBackup
	if err := command.DecodeJSON(encoded, &backup); err != nil {
		return server.NewJSInvalidJSONError(err)
	}
	if !s.intake || backup.Config == nil || backup.State == nil {
		return server.NewJSBadRequestError()
	}
	if err := s.machine.createConsumer(s, server.ActionCreate, command.EncodeJSON(backup.Config), result); err != nil {
		return err
	}
	result.Consumer.adopt(backup.State, result.Created)
	return nil
}

// adopt applies one part of a consumer's backup. Parts after the first only add unacknowledged messages.
func (c *Consumer) adopt(state *server.ConsumerState, first bool) {
	c.position.Adopt(state, first, c.stream.machine.now)
	c.stream.consumers.index(c)
	c.announceLetters()
	c.touch()
}

// Backup returns the consumer as a backup stores it.
func (c *Consumer) Backup() *ConsumerBackup {
	config := *c.config
	config.Name, config.Replicas = c.name, c.Replicas()
	return &ConsumerBackup{Config: &config, State: c.position.Backup()}
}

// endIntake turns an intake into an ordinary stream.
func (s *Stream) endIntake(last uint64) *server.ApiError {
	a := s.account
	switch {
	case !s.intake:
		return server.NewJSStreamRestoreError(errors.New("the stream is not being restored"))
	case last > validate.MaxSequence:
		return server.NewJSStreamRestoreError(errSequence)
	}
	if err := a.admitSubjects(s.config.Subjects, nil); err != nil {
		return err
	}
	s.messages.SkipTo(last)
	s.sources.DropUnused() // a source without messages in the backup starts like an added one
	if s.machine.Level() >= feature.SourceEdits {
		s.sources.Edit(s.config.Sources, s.messages.FirstSeq(), s.messages.LastTimestamp())
	}
	s.sources.Mark(s.config.Sources, s.messages.FirstSeq(), s.messages.LastTimestamp())
	s.intake = false
	delete(a.intakes, s.config.Name)
	a.register(s)
	s.touch()
	s.noticeGatewayStream()
	s.machine.event(Event{Kind: EventStreamCreated, Stream: s})
	for _, c := range s.consumers.all {
		s.machine.event(Event{Kind: EventConsumerCreated, Stream: s, Consumer: c})
	}
	return nil
}
