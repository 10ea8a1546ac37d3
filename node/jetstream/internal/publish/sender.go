package publish

import (
	"maps"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/internal/reserved"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// publishedHeader is storedHeader for a message that has come from a publisher, and not from another stream.
func (p *Publisher) publishedHeader(s *machine.Stream, m *frontend.Message) []byte {
	if len(m.Header) == 0 || !p.Machine.GuardsSenders() {
		return p.storedHeader(m.Header)
	}
	return p.storedHeader(natsheader.Record(m.Header, s.RecordsSender()))
}

// isTooLargeWithSender reports whether the sender takes a message beyond max_payload. A hub would close the link that delivers it.
func (p *Publisher) isTooLargeWithSender(m *frontend.Message, stored []byte) bool {
	return len(stored)+len(m.Payload) > p.MaxPayload && natsheader.HasToken(m.Header)
}

// WithoutOrigin returns the header of a stored message that somebody else than its sender brings into a stream again.
func (p *Publisher) WithoutOrigin(header []byte) []byte {
	if !p.Machine.GuardsSenders() {
		return header
	}
	return natsheader.WithoutOrigin(header)
}

// VouchedHeader returns the header with which a stored message goes into another stream, or into its own again. That stream would
// vouch for a sender and a time, so a message from below the level loses them. The stream is nil if it was deleted.
func (p *Publisher) VouchedHeader(s *machine.Stream, seq uint64, header []byte) []byte {
	if s == nil || s.MayHaveForgedClaims(seq) {
		return p.WithoutOrigin(header)
	}
	return header
}

// senderSubjects returns the subscriptions that make the members name the senders of a stream's messages.
func senderSubjects(config *server.StreamConfig) []string {
	subjects := []string{reserved.SendersPrefix + reserved.ResendPrefix + config.Name + ".>"}
	for _, subject := range config.Subjects {
		subjects = append(subjects, reserved.SendersPrefix+subject)
	}
	return subjects
}

// FollowLevel begins to record senders for the streams that had the key before the cluster's level allowed it.
func (p *Publisher) FollowLevel() {
	if p.guardsSenders || !p.Machine.GuardsSenders() {
		return
	}
	p.guardsSenders = true
	for _, incarnation := range slices.Sorted(maps.Keys(p.streams)) {
		if s := p.Machine.StreamOf(incarnation); s.RecordsSender() {
			p.UpdateStream(s)
		}
	}
}
