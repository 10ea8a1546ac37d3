package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/validate"
)

// RecordSenderKey is the key in a stream's metadata whose value "true" adds the sender to the header of each publish.
// The front ends do that, so the key has no effect on the application of an entry.
const RecordSenderKey = "holdfast.record_sender"

// AsksForSenders reports whether a configuration has RecordSenderKey turned on.
func AsksForSenders(config *server.StreamConfig) bool {
	return config.Metadata[RecordSenderKey] == "true"
}

// GuardsSenders reports whether the cluster's level makes every stream drop a publisher's claims to a sender or a time.
func (m *Machine) GuardsSenders() bool { return m.Level() >= feature.Senders }

// RecordsSender reports whether RecordSenderKey is in force. The stream may be nil.
func (s *Stream) RecordsSender() bool {
	return s != nil && AsksForSenders(s.config) && s.machine.GuardsSenders()
}

// MayHaveForgedSender reports whether the stream has taken the message with that sequence from a publisher below the
// level that guards senders. A copy has its origin's claim instead. A stream with both subjects and sources cannot tell
// the two apart, so all its messages of that time count.
func (s *Stream) MayHaveForgedSender(seq uint64) bool {
	switch {
	case seq <= s.migration.Copied:
		return false
	case s.machine.GuardsSenders():
		return seq <= s.identities.Unguarded
	}
	return len(s.config.Subjects) > 0
}

// noteUnguarded runs at the raise to the level that guards senders.
func (m *Machine) noteUnguarded() {
	for _, s := range m.Streams() {
		if last := s.messages.LastSeq(); last > 0 && len(s.config.Subjects) > 0 {
			s.identities.Unguarded = last
			s.touch()
		}
	}
}

// CheckSenderLevel refuses RecordSenderKey while a member may run a release that lets publishers forge a sender. A stream
// may keep the key if such a release has stored it as plain text.
func (a *Account) CheckSenderLevel(config *server.StreamConfig) *server.ApiError {
	old := a.Stream(config.Name)
	if !AsksForSenders(config) || a.machine.GuardsSenders() || (old != nil && AsksForSenders(old.config)) {
		return nil
	}
	return validate.InvalidStream("metadata %s needs cluster level %d; upgrade all members, and run `holdfast upgrade --finalize`",
		RecordSenderKey, feature.Senders)
}

func checkRecordSender(config *server.StreamConfig) *server.ApiError {
	if value, isSet := config.Metadata[RecordSenderKey]; isSet && value != "true" && value != "false" {
		return validate.InvalidStream("metadata " + RecordSenderKey + `: write "true" or "false"`)
	}
	return nil
}
