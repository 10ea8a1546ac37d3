package machine

import (
	"math"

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

// Unguarded returns the sequences that the stream has stored below the level that guards senders. Nobody vouches for a sender or
// a time in those messages, even if they are copies. Migrated messages keep their origin's claim. The range may be empty.
func (s *Stream) Unguarded() (first, last uint64) {
	if !s.machine.GuardsSenders() {
		return s.migration.Copied + 1, math.MaxUint64
	}
	return s.migration.Copied + 1, s.identities.Unguarded
}

// MayHaveForgedClaims reports whether a sequence is Unguarded.
func (s *Stream) MayHaveForgedClaims(seq uint64) bool {
	first, last := s.Unguarded()
	return first <= seq && seq <= last
}

// noteUnguarded runs at the raise to the level that guards senders.
func (m *Machine) noteUnguarded() {
	for _, s := range m.Streams() {
		if last := s.messages.LastSeq(); last > 0 {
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
