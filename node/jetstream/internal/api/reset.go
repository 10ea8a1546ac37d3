package api

import (
	"encoding/json"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// consumerReset makes a consumer continue at a sequence or, with an empty payload, after its ack
// floor. A request without a reply subject has no effect.
func (a *Service) consumerReset(r *call) any {
	if len(r.Reply) == 0 {
		return nil
	}
	resp := &server.JSApiConsumerResetResponse{ApiResponse: wire.ResponseOf(server.JSApiConsumerResetResponseType)}
	var body server.JSApiConsumerResetRequest
	c, apiErr := a.resetRequest(r, &body)
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	r.identifyReset(c.Stream())
	a.Batcher.MakeRoom(frontend.CommandOverhead)
	a.Batcher.Builder().ResetConsumer(c.Incarnation(), body.Seq)
	a.propose(r)
	return nil
}

func (a *Service) resetRequest(r *call, body *server.JSApiConsumerResetRequest) (*machine.Consumer, *server.ApiError) {
	c, apiErr := a.lookupConsumer(r)
	if apiErr != nil {
		return nil, apiErr
	}
	if wire.RequiresHigherLevel(r.Header) {
		return nil, server.NewJSRequiredApiLevelError()
	}
	if len(r.Payload) > 0 {
		if err := json.Unmarshal(r.Payload, body); err != nil {
			return nil, server.NewJSInvalidJSONError(err)
		}
	}
	return c, nil
}
