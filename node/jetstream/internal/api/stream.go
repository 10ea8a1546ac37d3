package api

import (
	"errors"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// streamCreate creates a stream, or finds one with the same configuration.
func (a *Service) streamCreate(r *call) any {
	resp := &server.JSApiStreamCreateResponse{ApiResponse: wire.ResponseOf(server.JSApiStreamCreateResponseType)}
	config, apiErr := a.streamConfig(r, true)
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	if a.Account.Stream(config.Name) == nil {
		if resp.Error = machine.CheckFilters(config); resp.Error == nil && a.Admission.FreeDisk() <= 0 {
			resp.Error = server.NewJSStorageResourcesExceededError()
		}
		if resp.Error == nil && !a.Admission.TakeMemory(machine.StreamMemory(config), frontend.ForGrowth) {
			resp.Error = server.NewJSMemoryResourcesExceededError()
		}
		if resp.Error != nil {
			return resp
		}
	}
	a.Batcher.Builder().CreateStream(config)
	a.propose(r)
	return nil
}

// streamUpdate changes a stream's configuration.
func (a *Service) streamUpdate(r *call) any {
	resp := &server.JSApiStreamUpdateResponse{ApiResponse: wire.ResponseOf(server.JSApiStreamUpdateResponseType)}
	config, apiErr := a.streamConfig(r, false)
	if apiErr == nil {
		if s := a.Account.Stream(config.Name); s == nil {
			apiErr = server.NewJSStreamNotFoundError()
		} else if !a.Admission.TakeMemory(machine.StreamUpdateMemory(s, config), frontend.ForReplacing) {
			apiErr = server.NewJSMemoryResourcesExceededError()
		} else if config.Retention == server.InterestPolicy {
			apiErr = a.sources.KeepForFetchers(s, config)
		}
	}
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	a.Batcher.Builder().UpdateStream(config)
	a.propose(r)
	return nil
}

// streamConfig decodes and checks the configuration in a request, fills in the defaults, and calls
// MakeRoom for the command.
func (a *Service) streamConfig(r *call, create bool) (*server.StreamConfig, *server.ApiError) {
	if wire.RequiresHigherLevel(r.Header) {
		return nil, server.NewJSRequiredApiLevelError()
	}
	var body server.StreamConfigRequest
	if err := a.Decoder.Decode(r.Payload, &body); err != nil {
		return nil, server.NewJSInvalidJSONError(err)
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
	if apiErr := a.CheckFileStore(config); apiErr != nil && (create || a.Account.Stream(config.Name) != nil) {
		return nil, apiErr
	}
	if apiErr := a.publisher.CheckAtomicGroup(config); apiErr != nil {
		return nil, apiErr
	}
	a.Batcher.MakeRoom(len(r.Payload) + frontend.CommandOverhead)
	return config, nil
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
func (a *Service) streamDelete(r *call) any {
	resp := &server.JSApiStreamDeleteResponse{ApiResponse: wire.ResponseOf(server.JSApiStreamDeleteResponseType)}
	s, apiErr := a.findStream(r)
	if !request.IsEmpty(r.Payload) {
		apiErr = server.NewJSNotEmptyRequestError()
	}
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	a.Batcher.MakeRoom(frontend.CommandOverhead)
	a.Batcher.Builder().DeleteStream(s.Incarnation())
	a.propose(r)
	return nil
}

// findStream returns the stream that the request's first argument names.
func (a *Service) findStream(r *call) (*machine.Stream, *server.ApiError) {
	if wire.RequiresHigherLevel(r.Header) {
		return nil, server.NewJSRequiredApiLevelError()
	}
	if s := a.Account.Stream(r.Args[0]); s != nil {
		return s, nil
	}
	return nil, server.NewJSStreamNotFoundError()
}
