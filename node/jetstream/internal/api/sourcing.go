package api

import (
	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/node/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// prepareSourcing adapts a request for a consumer through which another stream,
// here or elsewhere, sources from this one. The name in the request is the same
// each time the other side asks. A stream that keeps all messages makes a new
// consumer each time; one that keeps them as long as they are needed makes a
// durable one, whose flow control acknowledges what the other side has stored,
// and which begins again behind that.
func (a *Service) prepareSourcing(r *call, s *machine.Stream, config *server.ConsumerConfig) *server.ApiError {
	if !config.Direct && !config.Sourcing {
		return nil
	}
	if config.Direct && config.Sourcing && config.Name != "" {
		if s.Config().Retention == server.LimitsPolicy {
			config.Name += "-" + wire.RandomName(a.random, 8)
		} else {
			wire.SourceDurably(config)
		}
	}
	identity := machine.StreamIdentity(s.Created())
	if asked := natsheader.Value(r.Header, server.JSStreamIdentity); len(asked) > 0 && string(asked) != identity {
		return server.NewJSConsumerStreamIdentityMismatchError(identity)
	}
	r.identify(identity)
	if config.Sourcing && config.Durable != "" {
		wire.KeepStart(s, config)
	}
	return nil
}

// resetSourcing puts a durable sourcing consumer that is there already back to
// its ack floor, behind the command that creates or updates it. The request is
// then answered for this command, if the other one succeeded. It reports whether
// there is such a consumer.
func (a *Service) resetSourcing(r *call, s *machine.Stream, config *server.ConsumerConfig, resp *server.JSApiConsumerCreateResponse) bool {
	existing := s.Consumer(config.Name)
	if existing == nil || !config.Sourcing || config.Durable == "" {
		return false
	}
	a.propose(r, func(result *machine.Result) any {
		resp.Error = result.Err
		return nil
	})
	a.batcher.Builder().ResetConsumer(existing.Incarnation(), 0)
	return true
}

// identify has the request answered with the identity of the stream.
func (r *call) identify(identity string) {
	r.responseHeader = []byte(wire.HeaderLine + server.JSStreamIdentity + ": " + identity + wire.CRLF + wire.CRLF)
}

// identifyReset does so for a reset that asks for it.
func (r *call) identifyReset(s *machine.Stream) {
	if natsheader.Index(r.Header, server.JSStreamIdentity) >= 0 {
		r.identify(machine.StreamIdentity(s.Created()))
	}
}
