package machine

import (
	"encoding/binary"
	"errors"
	"math"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/validate"
	"holdfast/protocol"
)

// A migration copies a stream from another system, in any number of runs. Unlike an intake, the
// stream is visible all the time and outlives a change of leader. One run is:
//
//  1. BeginMigration creates or opens the stream. The caller gives it a configuration under which
//     it takes no message by itself.
//  2. StoreFrom appends messages as for a mirror. RemoveRanges and SkipCopied follow the removals at
//     the source.
//  3. MigrateConsumer replaces each consumer.
//  4. EndMigration sets the real configuration. An ordinary update also closes the stream.
//
// These commands work only while every message that the stream ever stored came from a migration.
// protection.go has the rules for a stream that is sealed, or denies deletes or purges.

// Migration is the part that migrations have in a stream.
type Migration struct {
	Begun  bool   // a migration has opened the stream at some time
	Open   bool   // a run has begun and not ended
	Copied uint64 // the last sequence that a migration assigned
}

// Migration returns the state of the stream's migration.
func (s *Stream) Migration() Migration { return s.migration }

// Migrated reports whether a migration created the consumer.
func (c *Consumer) Migrated() bool { return c.migrated }

// MayMigrate reports whether a migration may open the stream. The messages that a migrated mirror
// has fetched are no obstacle, because they have the sequences and times of their origin.
func (s *Stream) MayMigrate() bool {
	if !s.migration.Begun {
		return s.messages.EverStored() == 0 && s.messages.LastTimestamp() == 0
	}
	return s.migration.Copied == s.messages.LastSeq() || s.config.Mirror != nil
}

// copying reports whether the stream takes messages and consumers as they are, from a backup or from
// a migration.
func (s *Stream) copying() bool {
	return s.intake || s.migration.Open && s.migration.Copied == s.messages.LastSeq()
}

func migrationError(reason string) *server.ApiError {
	return server.NewJSStreamGeneralError(errors.New(reason))
}

// migrator applies the commands of a migration to a stream.
type migrator struct{ *Stream }

// migrationCommand applies a command of a migration.
func (m *Machine) migrationCommand(body *protocol.Reader, op command.Opcode, result *Result) {
	if op == command.OpBeginMigration {
		account, created, config := m.namedAccount(body), body.Uvarint(), rest(body)
		if !body.Failed() {
			result.Err = account.beginMigration(config, created, result)
		}
		return
	}
	s := migrator{m.namedStream(body, result)}
	if s.Stream != nil && (s.intake || !s.copying()) {
		result.Err = migrationError("the stream is not open for a migration")
	}
	if result.Err != nil {
		rest(body)
		return
	}
	switch op {
	case command.OpRemoveRanges:
		result.Seq, result.Err = s.removeRanges(body)
	case command.OpSkipCopied:
		if seq, timestamp := body.Uvarint(), s.pastTimestamp(body.Uvarint()); !body.Failed() {
			result.Err = s.skipCopied(seq, timestamp)
		}
	case command.OpMigrateConsumer:
		if created, first, part := s.pastTimestamp(body.Uvarint()), body.Byte() == 1, rest(body); !body.Failed() {
			result.Err = s.migrateConsumer(part, created, first, result)
		}
	default:
		var positions []uint64
		for n := body.Uvarint(); n > 0 && !body.Failed(); n-- {
			positions = append(positions, min(body.Uvarint(), validate.MaxSequence))
		}
		if config := rest(body); !body.Failed() {
			result.Err = s.endMigration(config, positions)
		}
	}
}

// pastTimestamp returns the timestamp of a date, capped at the time of the entry.
func (s *Stream) pastTimestamp(date uint64) int64 {
	return min(s.messages.Timestamp(int64(min(date, math.MaxInt64))), s.machine.now)
}

func (a *Account) beginMigration(encoded []byte, created uint64, result *Result) *server.ApiError {
	config, err := validate.DecodeStream(encoded)
	if err != nil {
		return err
	}
	s := a.streams[config.Name]
	switch {
	case s == nil:
		if err := a.createStream(encoded, result); err != nil {
			return err
		}
		s = result.Stream
	case !s.MayMigrate():
		return migrationError("the stream has messages that no migration stored")
	case s.config.Sealed: // it takes no message as it is
		s.touch()
	default:
		// The removals at the source may precede a new protection, so that waits for the end of the run.
		config.DenyDelete, config.DenyPurge = s.config.DenyDelete, s.config.DenyPurge
		if err := (migrator{s}).checkReplacement(config); err != nil {
			return err
		}
		s.replaceConfig(config)
	}
	if !s.config.Sealed {
		s.created = s.pastTimestamp(created)
	}
	s.migration = Migration{Begun: true, Open: true, Copied: s.messages.LastSeq()}
	result.Stream = s
	return nil
}

// checkReplacement makes those checks of an update that keep the account consistent.
func (s migrator) checkReplacement(config *server.StreamConfig) *server.ApiError {
	a := s.account
	if config.Name != s.config.Name || config.Storage != s.config.Storage && s.messages.Count() > 0 {
		return migrationError("a migration cannot change the name or the storage type of a stream")
	}
	if err := s.checkProtection(config); err != nil {
		return err
	}
	if err := a.checkCycle(config); err != nil {
		return err
	}
	if err := a.quota.CheckStreamBytes(config); err != nil {
		return err
	}
	if err := a.quota.CheckReservation(config, max(config.MaxBytes, 0), a.configs); err != nil {
		return err
	}
	return a.admitSubjects(config.Subjects, s.Stream)
}

// removeRanges returns the sequence at which the entry's budget ran out, or 0. It stops at the first
// message that is protected.
func (s migrator) removeRanges(body *protocol.Reader) (next uint64, err *server.ApiError) {
	for len(body.Rest) > 0 {
		first, last := body.Uvarint(), body.Uvarint()
		for next == 0 && err == nil && !body.Failed() {
			seq, ok := s.messages.Index().Next(first)
			if !ok || seq > last {
				break
			}
			if s.machine.budget.Cleanup <= 0 {
				next = seq
				break
			}
			if !s.mayRemove(seq) {
				err = protectionError("the stream denies the removal of message " + strconv.FormatUint(seq, 10))
				break
			}
			s.purging = true
			s.evict(seq, losscause.Delete)
			s.purging = false
			first = seq + 1
		}
	}
	return next, err
}

func (s migrator) skipCopied(seq uint64, timestamp int64) *server.ApiError {
	if seq > validate.MaxSequence {
		return server.NewJSStreamGeneralError(errSequence)
	}
	if seq > s.messages.LastSeq() {
		if s.config.Sealed {
			return server.NewJSStreamSealedError()
		}
		s.messages.SkipTo(seq - 1)
		s.messages.Discard(max(timestamp, s.messages.LastTimestamp()))
		s.migration.Copied = seq
		s.touch()
	}
	return nil
}

func (s migrator) migrateConsumer(encoded []byte, created int64, first bool, result *Result) *server.ApiError {
	var part ConsumerBackup
	if err := command.DecodeJSON(encoded, &part); err != nil || part.Config == nil {
		return server.NewJSBadRequestError()
	}
	c := s.consumers.byName[part.Config.Name]
	switch {
	case first:
		if c != nil {
			s.machine.unregisterConsumer(c) // removes no message from an interest stream
		}
		if err := s.machine.createConsumer(s.Stream, server.ActionCreate, command.EncodeJSON(part.Config), result); !result.Created {
			return err
		}
		c = result.Consumer
		c.created, c.migrated = created, true
	case c == nil || !c.migrated:
		return server.NewJSConsumerNotFoundError()
	}
	if part.State != nil {
		c.adopt(part.State, first)
	}
	return nil
}

func (s migrator) endMigration(encoded []byte, positions []uint64) *server.ApiError {
	config, err := validate.DecodeStream(encoded)
	if err != nil {
		return err
	}
	if config.Sealed {
		validate.Seal(config)
	}
	if err := s.checkReplacement(config); err != nil {
		return err
	}
	s.sources.Resume(config.Sources, positions)
	s.migration.Open, s.mirrorReady = false, config.Mirror != nil
	s.replaceConfig(config)
	s.noticeGatewayStream()
	return nil
}

// flags returns the migration's bits in the flags of a stream's state.
func (g Migration) flags() (flags byte) {
	if g.Begun {
		flags |= flagMigrated
	}
	if g.Open {
		flags |= flagMigrating
	}
	return flags
}

// append encodes the rest of the migration for a checkpoint. readMigration decodes it.
func (g Migration) append(dst []byte) []byte {
	if !g.Begun {
		return dst
	}
	return binary.AppendUvarint(dst, g.Copied)
}

func readMigration(flags byte, r *protocol.Reader) Migration {
	if flags&flagMigrated == 0 {
		return Migration{}
	}
	return Migration{Begun: true, Open: flags&flagMigrating != 0, Copied: r.Uvarint()}
}
