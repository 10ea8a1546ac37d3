package api

import (
	"cmp"
	"errors"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/request"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// streamCreate creates a stream, or finds one with the same configuration.
func (a *Service) streamCreate(r *call) *server.ApiError {
	config, apiErr := a.streamConfig(r, true)
	if apiErr != nil {
		return apiErr
	}
	if a.Account.Stream(config.Name) == nil {
		switch apiErr := machine.CheckFilters(config); {
		case apiErr != nil:
			return apiErr
		case a.Admission.FreeDisk() <= 0:
			return server.NewJSStorageResourcesExceededError()
		case !a.Admission.For(frontend.Streams, nil).TakeMemory(machine.StreamMemory(config), frontend.ForGrowth):
			return server.NewJSMemoryResourcesExceededError()
		}
		a.Admission.ChargeDisk(configDiskBytes(machine.StreamMemory(config), len(r.Payload)))
	}
	a.declare(r)
	a.Batcher.Builder().CreateStream(config)
	a.propose(r)
	return nil
}

// streamUpdate changes a stream's configuration.
func (a *Service) streamUpdate(r *call) *server.ApiError {
	config, apiErr := a.streamConfig(r, false)
	if apiErr != nil {
		return apiErr
	}
	switch s := a.Account.Stream(config.Name); {
	case s == nil:
		return server.NewJSStreamNotFoundError()
	case !a.Admission.For(frontend.Streams, nil).TakeMemory(machine.StreamUpdateMemory(s, config), frontend.ForReplacing):
		return server.NewJSMemoryResourcesExceededError()
	case !a.Admission.TakeReserve(configDiskBytes(machine.StreamUpdateMemory(s, config), len(r.Payload)), frontend.ForState):
		return server.NewJSStorageResourcesExceededError()
	case config.Retention == server.InterestPolicy:
		if apiErr := a.sources.KeepForFetchers(s, config); apiErr != nil {
			return apiErr
		}
	}
	a.declare(r)
	a.Batcher.Builder().UpdateStream(config)
	a.propose(r)
	return nil
}

// streamConfig decodes and checks the configuration in a request, fills in the defaults, and calls
// MakeRoom for the command.
func (a *Service) streamConfig(r *call, create bool) (*server.StreamConfig, *server.ApiError) {
	var body server.StreamConfigRequest
	if apiErr := cmp.Or(r.CheckLevel(), a.Decoder.Decode(r.Payload, &body)); apiErr != nil {
		return nil, apiErr
	}
	if create {
		if apiErr := checkCreate(r, &body.StreamConfig); apiErr != nil {
			return nil, apiErr
		}
	}
	config, apiErr := machine.NormalizeStream(&body.StreamConfig, a.Limits, body.Pedantic)
	if apiErr != nil {
		return nil, apiErr
	}
	if body.Pedantic {
		asked := *config
		if apiErr := a.Account.CheckOrigins(&asked, true); apiErr != nil {
			return nil, apiErr
		}
	}
	if r.Args[0] != config.Name {
		return nil, server.NewJSStreamMismatchError()
	}
	if apiErr := a.checkSize(r, config); apiErr != nil && (create || a.Account.Stream(config.Name) != nil) {
		return nil, apiErr
	}
	if apiErr := cmp.Or(a.checkSpelling(r, config), a.publisher.CheckAtomicGroup(config), a.Account.CheckSenderLevel(config)); apiErr != nil {
		return nil, apiErr
	}
	a.Batcher.MakeRoom(len(r.Payload) + frontend.CommandOverhead)
	return config, nil
}

// checkSize refuses a stream that is too large for the store. A declared ring only gets a warning in the
// status, because a node that has lost its store must get the streams of its file back.
func (a *Service) checkSize(r *call, config *server.StreamConfig) *server.ApiError {
	if r.definition != nil {
		return a.CheckFileStore(config)
	}
	return a.CheckSize(config)
}

func checkCreate(r *call, config *server.StreamConfig) *server.ApiError {
	switch {
	case r.Args[0] != config.Name:
		return server.NewJSStreamMismatchError()
	case strings.ContainsAny(config.Name, `\/`):
		return server.NewJSStreamNameContainsPathSeparatorsError()
	case config.Sealed:
		return server.NewJSStreamInvalidConfigError(errors.New("stream configuration for create can not be sealed"))
	case config.MirrorDirect && config.Mirror == nil:
		return server.NewJSStreamInvalidConfigError(errors.New("stream has no mirror but does have mirror direct"))
	}
	return nil
}

// streamDelete deletes a stream.
func (a *Service) streamDelete(r *call) *server.ApiError {
	if !request.IsEmpty(r.Payload) {
		return server.NewJSNotEmptyRequestError()
	}
	s, apiErr := a.findStream(r)
	if apiErr != nil {
		return apiErr
	}
	a.Batcher.MakeRoom(frontend.CommandOverhead)
	a.Batcher.Builder().DeleteStream(s.Incarnation())
	a.proposeRemoval(r, frontend.Removal{Kind: frontend.StreamDeleted, Stream: s.Name()})
	return nil
}

// findStream returns the stream that the request's first argument names.
func (a *Service) findStream(r *call) (*machine.Stream, *server.ApiError) {
	if s := a.Account.Stream(r.Args[0]); s != nil {
		return s, r.CheckLevel()
	}
	return nil, cmp.Or(r.CheckLevel(), server.NewJSStreamNotFoundError())
}
