package api

import (
	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/node/internal/serving/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// identify adds the stream's identity to the header of the response. Next is the first sequence that the
// receiver lacks, or 0 if it names none. If the request names a former identity, identify sets resumeAt. It
// returns false if the request names an identity that the stream never had.
func (r *call) identify(s *machine.Stream, next uint64) (known bool) {
	asked, identity := string(natsheader.Value(r.Header, server.JSStreamIdentity)), s.Identity()
	header := wire.AppendLine([]byte(wire.HeaderLine), server.JSStreamIdentity, identity)
	shared, former := s.FormerIdentity(asked)
	if former {
		header = wire.AppendNumberLine(header, wire.SharedSequence, shared)
		r.resumeAt = min(next, shared+1)
	}
	r.responseHeader = append(header, wire.CRLF...)
	return former || asked == "" || asked == identity
}

// identifyReset calls identify if a reset request asks for the identity.
func (r *call) identifyReset(s *machine.Stream) {
	if natsheader.Index(r.Header, server.JSStreamIdentity) >= 0 {
		next, _ := wire.ParseNumber(natsheader.Value(r.Header, wire.NextSequence))
		r.identify(s, next)
	}
}

// addReset adds the command that resets a consumer to seq. With 0 the consumer continues after its ack
// floor, or at resumeAt if a founding has lost the acks up to there.
func (a *Service) addReset(r *call, c *machine.Consumer, seq uint64) {
	if seq == 0 && r.resumeAt > 0 && c.Config().AckPolicy == server.AckFlowControl {
		a.Batcher.Builder().ResumeConsumer(c.Incarnation(), r.resumeAt)
	} else {
		a.Batcher.Builder().ResetConsumer(c.Incarnation(), seq)
	}
}

// warnOfSkipped logs that a new source begins behind messages of its origin. The receiver may be nats-server,
// which does not log that.
func (a *Service) warnOfSkipped(s *machine.Stream, config *server.ConsumerConfig) {
	receiver := config.Metadata["_nats.src.stream"]
	if receiver == "" || config.OptStartTime == nil || s.Consumer(config.Name) != nil {
		return
	}
	if state, start := s.State(), s.SequenceAt(config.OptStartTime.UnixNano()); state.Msgs > 0 && start > state.FirstSeq {
		a.Logger.Warn("a new source skips the earlier messages of this stream; give the source opt_start_seq: 1 to copy them",
			"stream", s.Name(), "receiver", receiver, "skipped_up_to", start-1)
	}
}
