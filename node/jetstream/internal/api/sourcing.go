package api

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	natsheader "holdfast/node/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// prepareSourcing adapts the request for a consumer through which another stream, here or elsewhere,
// sources from this one. The other side sends the same name each time. A stream with limits retention
// creates a new consumer for each request. A stream with interest or work queue retention creates a
// durable consumer instead. Its flow control acknowledges the messages that the other side has stored,
// and it restarts after those.
func (a *Service) prepareSourcing(r *call, s *machine.Stream, config *server.ConsumerConfig) *server.ApiError {
	if !config.Direct && !config.Sourcing {
		return nil
	}
	if config.Direct && config.Sourcing && config.Name != "" {
		if s.Config().Retention == server.LimitsPolicy {
			config.Name += "-" + wire.RandomName(a.Random, 8)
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

// resetSourcing resets an existing durable sourcing consumer to its ack floor, after the command that
// creates or updates it. If that command succeeds, the response describes the result of the reset.
// Otherwise created gets the error.
func (a *Service) resetSourcing(s *machine.Stream, config *server.ConsumerConfig, created *machine.Result) {
	existing := s.Consumer(config.Name)
	if existing == nil || !config.Sourcing || config.Durable == "" {
		return
	}
	a.Batcher.Wait(frontend.Waiter{Completion: frontend.OnApplied(func(result *machine.Result) { created.Err = result.Err })}, nil)
	a.Batcher.Builder().ResetConsumer(existing.Incarnation(), 0)
}

// identify adds the identity of the stream to the header of the response.
func (r *call) identify(identity string) {
	r.responseHeader = []byte(wire.HeaderLine + server.JSStreamIdentity + ": " + identity + wire.CRLF + wire.CRLF)
}

// identifyReset calls identify if a reset request asks for the identity.
func (r *call) identifyReset(s *machine.Stream) {
	if natsheader.Index(r.Header, server.JSStreamIdentity) >= 0 {
		r.identify(machine.StreamIdentity(s.Created()))
	}
}
