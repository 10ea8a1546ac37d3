package api

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// consumerPause pauses a consumer until a time, or ends its pause.
func (a *Service) consumerPause(r *call) any {
	resp := &server.JSApiConsumerPauseResponse{ApiResponse: wire.ResponseOf(server.JSApiConsumerPauseResponseType)}
	var body server.JSApiConsumerPauseRequest
	c, apiErr := a.pauseRequest(r, &body)
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	a.Batcher.MakeRoom(len(r.Payload) + frontend.CommandOverhead)
	a.Batcher.Builder().PauseConsumer(c.Incarnation(), body.PauseUntil)
	a.proposeInLine(r, c.Stream(), c.Name(), func(result *machine.Result) any { return a.outcomes.consumerPaused(r, result) })
	return nil
}

func (a *Service) pauseRequest(r *call, body *server.JSApiConsumerPauseRequest) (*machine.Consumer, *server.ApiError) {
	if request.IsObject(r.Payload) {
		if err := a.Decoder.Decode(r.Payload, body); err != nil {
			return nil, server.NewJSInvalidJSONError(err)
		}
	}
	if wire.RequiresHigherLevel(r.Header) {
		return nil, server.NewJSRequiredApiLevelError()
	}
	return a.findConsumer(r)
}

var errNoGroup = errors.New("consumer group not specified")

// consumerUnpin ends the pin of a group's client.
func (a *Service) consumerUnpin(r *call) any {
	resp := &server.JSApiConsumerUnpinResponse{ApiResponse: wire.ResponseOf(server.JSApiConsumerUnpinResponseType)}
	m, apiErr := a.lookupConsumer(r)
	if apiErr == nil && wire.RequiresHigherLevel(r.Header) {
		apiErr = server.NewJSRequiredApiLevelError()
	}
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	var body server.JSApiConsumerUnpinRequest
	if resp.Error = checkUnpin(m.Config(), r.Payload, &body); resp.Error != nil {
		return resp
	}
	a.consumers.Unpin(m, body.Group)
	return resp
}

func checkUnpin(config *server.ConsumerConfig, payload []byte, body *server.JSApiConsumerUnpinRequest) *server.ApiError {
	if err := json.Unmarshal(payload, body); err != nil {
		return server.NewJSInvalidJSONError(err)
	}
	switch {
	case body.Group == "":
		return server.NewJSInvalidJSONError(errNoGroup)
	case !machine.ValidGroup(body.Group):
		return server.NewJSConsumerInvalidGroupNameError()
	case !slices.Contains(config.PriorityGroups, body.Group):
		return server.NewJSConsumerInvalidPriorityGroupError()
	}
	return nil
}
