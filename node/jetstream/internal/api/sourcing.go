package api

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/serving/frontend"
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
	if !r.identify(s, config.OptStartSeq) {
		return server.NewJSConsumerStreamIdentityMismatchError(s.Identity())
	}
	if r.resumeAt > 0 {
		config.OptStartSeq = r.resumeAt
	}
	a.warnOfSkipped(s, config)
	if config.Sourcing && config.Durable != "" {
		wire.KeepStart(s, config)
	}
	return nil
}

// resetSourcing resets an existing durable sourcing consumer to its ack floor, after the command that
// creates or updates it. If that command succeeds, the response describes the result of the reset.
// Otherwise created gets the error.
func (a *Service) resetSourcing(r *call, s *machine.Stream, config *server.ConsumerConfig, created *machine.Result) {
	existing := s.Consumer(config.Name)
	if existing == nil || !config.Sourcing || config.Durable == "" {
		return
	}
	a.Batcher.Wait(frontend.Waiter{Completion: frontend.OnApplied(func(result *machine.Result) { created.Err = result.Err })}, nil)
	a.addReset(r, existing, 0)
}
