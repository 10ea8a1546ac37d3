package jetstream

import (
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// streamCreate creates a stream, or finds one with the same configuration.
func (d *Door) streamCreate(r *request) any {
	resp := &server.JSApiStreamCreateResponse{ApiResponse: responseOf(server.JSApiStreamCreateResponseType)}
	config, apiErr := d.streamConfig(r, true)
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	if d.account.Stream(config.Name) == nil {
		if resp.Error = machine.CheckFilters(config); resp.Error == nil && d.queue.admitted <= 0 {
			resp.Error = server.NewJSStorageResourcesExceededError()
		}
		if resp.Error == nil && !d.queue.memory.take(d, machine.StreamMemory(config), forGrowth) {
			resp.Error = server.NewJSMemoryResourcesExceededError()
		}
		if resp.Error != nil {
			return resp
		}
	}
	d.batches.builder.CreateStream(config)
	d.propose(r, func(d *Door, result *machine.Result) any {
		if resp.Error = result.Err; resp.Error == nil {
			resp.StreamInfo = d.describeStream(result.Stream)
			resp.DidCreate = result.Created
		}
		return resp
	})
	return nil
}

// streamUpdate changes a stream's configuration.
func (d *Door) streamUpdate(r *request) any {
	resp := &server.JSApiStreamUpdateResponse{ApiResponse: responseOf(server.JSApiStreamUpdateResponseType)}
	config, apiErr := d.streamConfig(r, false)
	if apiErr == nil {
		if s := d.account.Stream(config.Name); s == nil {
			apiErr = server.NewJSStreamNotFoundError()
		} else if !d.queue.memory.take(d, machine.StreamUpdateMemory(s, config), forReplacing) {
			apiErr = server.NewJSMemoryResourcesExceededError()
		} else if config.Retention == server.InterestPolicy {
			apiErr = d.keepForFeeds(s, config)
		}
	}
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	d.batches.builder.UpdateStream(config)
	d.propose(r, func(d *Door, result *machine.Result) any {
		if resp.Error = result.Err; resp.Error == nil {
			resp.StreamInfo = d.describeStream(result.Stream)
		}
		return resp
	})
	return nil
}

// streamConfig reads and checks the configuration in a request, with the
// defaults filled in, and makes room for it in the batch.
func (d *Door) streamConfig(r *request, create bool) (*server.StreamConfig, *server.ApiError) {
	if requiresHigherLevel(r.header) {
		return nil, server.NewJSRequiredApiLevelError()
	}
	var body server.StreamConfigRequest
	if err := d.decode(r.payload, &body); err != nil {
		return nil, server.NewJSInvalidJSONError(err)
	}
	if create {
		if apiErr := checkCreate(r, &body.StreamConfig); apiErr != nil {
			return nil, apiErr
		}
	}
	config, apiErr := machine.NormalizeStream(&body.StreamConfig, d.options.Limits, body.Pedantic)
	if apiErr != nil {
		return nil, apiErr
	}
	if body.Pedantic {
		asked := *config
		if apiErr := d.account.CheckOrigins(&asked, true); apiErr != nil {
			return nil, apiErr
		}
	}
	if r.args[0] != config.Name {
		return nil, server.NewJSStreamMismatchError()
	}
	d.room(len(r.payload) + commandOverhead)
	return config, nil
}

func checkCreate(r *request, config *server.StreamConfig) *server.ApiError {
	switch {
	case r.args[0] != config.Name:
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
func (d *Door) streamDelete(r *request) any {
	resp := &server.JSApiStreamDeleteResponse{ApiResponse: responseOf(server.JSApiStreamDeleteResponseType)}
	s, apiErr := d.findStream(r)
	if !isEmpty(r.payload) {
		apiErr = server.NewJSNotEmptyRequestError()
	}
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	d.room(commandOverhead)
	d.batches.builder.DeleteStream(s.Incarnation())
	d.propose(r, func(_ *Door, result *machine.Result) any {
		resp.Error = result.Err
		resp.Success = result.Err == nil
		return resp
	})
	return nil
}

// streamPurge removes messages of a stream.
func (d *Door) streamPurge(r *request) any {
	resp := &server.JSApiStreamPurgeResponse{ApiResponse: responseOf(server.JSApiStreamPurgeResponseType)}
	s, body, apiErr := d.purgeRequest(r)
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	if body.Keep > 0 || body.Sequence > 0 || body.Subject != "" {
		d.purgeSteps(r, s, body, resp)
		return nil
	}
	d.room(len(r.payload) + commandOverhead)
	d.batches.builder.PurgeStream(s.Incarnation(), body)
	d.propose(r, func(_ *Door, result *machine.Result) any {
		if resp.Error = result.Err; resp.Error == nil {
			resp.Success, resp.Purged = true, result.Seq
		}
		return resp
	})
	return nil
}

// purgeStep is how many messages are purged before others have their turn: some
// milliseconds' worth.
const purgeStep = uint64(20_000)

// purgePatience is how long a purge that keeps some messages waits for those to go that
// rollups replaced. Clients wait five seconds for an answer.
const purgePatience = int64(4 * time.Second)

// purgeSteps purges a part of a stream without holding up the others. What was
// stored after the first step is left alone.
func (d *Door) purgeSteps(r *request, s *machine.Stream, body server.JSApiStreamPurgeRequest, resp *server.JSApiStreamPurgeResponse) {
	step := max(1, purgeStep/uint64(1+s.MostConcerned()/8)) // so many consumers are told of each message
	d.room(len(r.payload) + commandOverhead)
	d.batches.builder.PurgeStep(s.Incarnation(), step, body)
	d.propose(r, func(d *Door, result *machine.Result) any {
		resp.Purged += result.Seq
		if result.Err == nil && (result.Seq == step || result.Unmet) {
			if body.Sequence == 0 {
				body.Sequence = result.Last + 1
			}
			switch {
			case d.role == leading && !result.Unmet:
				d.purgeSteps(r, s, body, resp)
				return nil
			case d.role == leading && d.node.Now()-r.arrived < purgePatience:
				d.purges = append(d.purges, func() { d.purgeSteps(r, s, body, resp) })
				return nil
			case body.Keep == 0: // the next leader purges the rest
				rest := r.message()
				rest.Payload, _ = json.Marshal(body)
				d.hold(rest)
				return nil
			}
			resp.Error, resp.Purged = server.NewJSClusterNotAvailError(), 0
			return resp
		}
		if st := d.streamOf(s); st != nil {
			d.offer(st) // full consumers may have room: no event tells which messages were purged
		}
		if resp.Error = result.Err; resp.Error == nil {
			resp.Success = true
		} else {
			resp.Purged = 0
		}
		return resp
	})
}

// resumePurges goes on with the purges that had to wait.
func (d *Door) resumePurges() {
	waiting := d.purges
	d.purges = nil
	for _, resume := range waiting {
		resume()
	}
}

func (d *Door) purgeRequest(r *request) (*machine.Stream, server.JSApiStreamPurgeRequest, *server.ApiError) {
	var body server.JSApiStreamPurgeRequest
	if apiErr := d.readBody(r, &body, false); apiErr != nil {
		return nil, body, apiErr
	}
	if body.Sequence > 0 && body.Keep > 0 {
		return nil, body, server.NewJSBadRequestError()
	}
	s, apiErr := d.findStream(r)
	switch {
	case apiErr != nil:
	case s.Config().Sealed:
		apiErr = server.NewJSStreamSealedError()
	case s.Config().DenyPurge:
		apiErr = server.NewJSStreamPurgeFailedError(errors.New("stream purge not permitted"))
	}
	return s, body, apiErr
}

// findStream returns the stream that the request's first argument names.
func (d *Door) findStream(r *request) (*machine.Stream, *server.ApiError) {
	if requiresHigherLevel(r.header) {
		return nil, server.NewJSRequiredApiLevelError()
	}
	if s := d.account.Stream(r.args[0]); s != nil {
		return s, nil
	}
	return nil, server.NewJSStreamNotFoundError()
}
