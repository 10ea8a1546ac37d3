package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
)

// A migration lifts no protection of a stream: Sealed, DenyDelete and DenyPurge stay, and it makes only
// those changes that a client could bring about through the JetStream API too. A refusal has the code
// JSStreamSealedErr, upon which the client of the migration deletes the stream and copies it again.

func protectionError(reason string) *server.ApiError {
	const badRequest = 400
	return &server.ApiError{Code: badRequest, ErrCode: uint16(server.JSStreamSealedErr), Description: reason}
}

// checkProtection refuses a configuration that would weaken the stream's protection.
func (s migrator) checkProtection(config *server.StreamConfig) *server.ApiError {
	old := s.config
	switch {
	case old.Sealed && !config.Sealed || old.DenyDelete && !config.DenyDelete || old.DenyPurge && !config.DenyPurge:
		return protectionError("a migration cannot lift sealed, deny_delete or deny_purge")
	case (old.DenyDelete || old.DenyPurge) && config.Retention != old.Retention && s.messages.Count() > 0:
		return protectionError("a migration cannot change the retention of a stream that denies deletes or purges")
	case old.Sealed && (config.MaxMsgs != old.MaxMsgs || config.MaxBytes != old.MaxBytes || config.MaxMsgsPer != old.MaxMsgsPer || config.MaxAge != old.MaxAge):
		return protectionError("a migration cannot change the limits of a sealed stream")
	case old.Sealed && !sameOrigins(old, config):
		return protectionError("a migration cannot change the mirror or the sources of a sealed stream")
	}
	return nil
}

// mayRemove reports whether a delete, an ack or a purge could remove a message.
func (s migrator) mayRemove(seq uint64) bool {
	if !s.config.DenyDelete || s.config.Retention != server.LimitsPolicy {
		return true
	}
	id, _ := s.messages.Index().SubjectOf(seq)
	return !s.config.DenyPurge && s.messages.FirstOfSubject(id) == seq
}

func sameOrigins(a, b *server.StreamConfig) bool {
	origins := func(c *server.StreamConfig) string {
		return string(command.EncodeJSON(&server.StreamConfig{Storage: server.FileStorage, Mirror: c.Mirror, Sources: c.Sources}))
	}
	return origins(a) == origins(b)
}
