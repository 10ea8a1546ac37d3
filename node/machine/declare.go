package machine

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/validate"
	"holdfast/node/machine/internal/wildcard"
	"holdfast/protocol"
)

// The members' files may define streams and consumers. The leader creates and updates these with the
// ordinary commands, each after a Batch.DeclareNext. The machine records the digest of the definition, so
// that every later leader can tell an edit of the files from a change by a client.

type (
	// ObjectName names a stream or a consumer.
	ObjectName = command.ObjectName
	// Declaration says which definition an object has got.
	Declaration = command.Declaration
)

// nextDeclaration is a Batch.DeclareNext.
type nextDeclaration struct {
	Declaration
	allowShrink bool
	command     Incarnation // the entry and the slot that it applies to
}

// TakesDefinitions reports whether the cluster's level allows Batch.Declare and Batch.DeclareNext.
func (m *Machine) TakesDefinitions() bool { return m.Level() >= feature.Definitions }

// Declared returns the digest of the definition that an object has got last, or 0. The object may be deleted.
func (m *Machine) Declared(name ObjectName) uint64 { return m.declared.Digest(name) }

// DeclaredNames returns, in order, the names for which Declared is not 0.
func (m *Machine) DeclaredNames() []ObjectName { return m.declared.Names() }

// declareCommand applies a command about definitions. It returns false for any other.
func (m *Machine) declareCommand(body *protocol.Reader, op command.Opcode) bool {
	if !m.TakesDefinitions() || op != command.OpDeclare && op != command.OpDeclareNext {
		return false
	}
	d := command.ReadDeclaration(body)
	switch allowShrink := op == command.OpDeclareNext && body.Byte() == 1; {
	case body.Failed():
	case op == command.OpDeclare:
		m.declared.Set(d)
	case m.slot+1 < MaxSlots:
		m.declaring = nextDeclaration{d, allowShrink, command.NewIncarnation(m.index, m.slot+1)}
	}
	return true
}

// appliesDefinition reports whether the current command follows a Batch.DeclareNext.
func (m *Machine) appliesDefinition() bool {
	return m.declaring.command == command.NewIncarnation(m.index, m.slot)
}

// finishDeclaration records the definition that the current command has applied, if any.
func (m *Machine) finishDeclaration(result *Result) {
	if !m.appliesDefinition() || result.Err != nil {
		return
	}
	d := m.declaring.Declaration
	if result.Created && d.Consumer == "" && m.Declared(d.ObjectName) != 0 {
		m.declared.ForgetStream(d.Account, d.Stream) // so that its consumers return with it
	}
	m.declared.Set(d)
}

// checkShrink refuses an update by a definition that would remove messages without consent. The leader has made
// the same check, but messages may have been stored since.
func checkShrink[C any](m *Machine, shrinksBy func(*C) string, config *C) *server.ApiError {
	if !m.appliesDefinition() || m.declaring.allowShrink || shrinksBy(config) == "" {
		return nil
	}
	return validate.InvalidStream("the new %s would remove stored messages, and the definition lacks allow_shrink = true", shrinksBy(config))
}

// lowers reports whether a limit becomes stricter. A limit of 0 or less is none.
func lowers[N ~int64](old, limit N) bool { return limit > 0 && (old <= 0 || limit < old) }

// ShrinksBy returns the API's name of a field by which an update may remove stored messages, at once or
// earlier than they would have expired. It returns "" if there is none. It reads no message.
func (s *Stream) ShrinksBy(config *server.StreamConfig) string {
	old, count := s.config, int64(s.messages.Count())
	mostOfSubject := count - int64(s.messages.Subjects().Len()) + 1
	switch {
	case count == 0:
	case lowers(old.MaxAge, config.MaxAge):
		return "max_age"
	case lowers(old.MaxMsgs, config.MaxMsgs) && count > config.MaxMsgs:
		return "max_msgs"
	case lowers(old.MaxBytes, config.MaxBytes) && s.messages.Bytes() > uint64(config.MaxBytes):
		return "max_bytes"
	case lowers(old.MaxMsgsPer, config.MaxMsgsPer) && mostOfSubject > config.MaxMsgsPer:
		return "max_msgs_per_subject"
	case config.Retention == server.InterestPolicy && old.Retention != server.InterestPolicy:
		return "retention"
	case config.AllowMsgTTL && !old.AllowMsgTTL && s.messages.Index().HasTTLs(): // copies keep their TTL headers
		return "allow_msg_ttl"
	case old.Discard == server.DiscardNew && config.Discard != server.DiscardNew && (config.MaxMsgs > 0 || config.MaxBytes > 0):
		return "discard"
	case old.DiscardNewPer && !config.DiscardNewPer && config.MaxMsgsPer > 0:
		return "discard_new_per_subject"
	}
	return ""
}

// ShrinksBy is Stream.ShrinksBy for a consumer, whose interest may be all that keeps a message.
func (c *Consumer) ShrinksBy(config *server.ConsumerConfig) string {
	if c.stream.config.Retention != server.InterestPolicy || c.stream.messages.Count() == 0 {
		return ""
	}
	old, filters := consumerFilters(c.config), consumerFilters(config)
	dropped := func(filter string) bool { return !wildcard.CoversAny(filters, filter) }
	switch {
	case lowers(c.config.InactiveThreshold, config.InactiveThreshold):
		return "inactive_threshold"
	case len(filters) == 0 || len(old) > 0 && !slices.ContainsFunc(old, dropped):
		return ""
	case config.FilterSubject != "":
		return "filter_subject"
	}
	return "filter_subjects"
}

// Forbids reports whether an update would change a field that is fixed.
func (s *Stream) Forbids(config *server.StreamConfig) bool {
	return validate.StreamUpdate(s.config, config) != nil
}

// Forbids reports whether an update would change a field that is fixed.
func (c *Consumer) Forbids(config *server.ConsumerConfig) bool {
	return validate.ConsumerUpdate(c.config, config) != nil
}

// Imply sets the fields that an update of the stream to config would set by itself.
func (s *Stream) Imply(config *server.StreamConfig) {
	_ = s.account.CheckOrigins(config, false) // the update reports the error
	if config.Sealed {
		validate.Seal(config)
	}
}

// YieldsToRestore reports whether a restore may replace the stream.
func (s *Stream) YieldsToRestore() bool { return s.IsNewlyDeclared() }

// IsNewlyDeclared reports whether the stream is declared, and has never held a message.
func (s *Stream) IsNewlyDeclared() bool {
	return !s.migration.Begun && s.MayMigrate() && s.machine.Declared(ObjectName{Account: s.account.name, Stream: s.config.Name}) != 0
}
