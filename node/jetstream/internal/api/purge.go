package api

import (
	"encoding/json"
	"errors"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// streamPurge removes messages of a stream.
func (a *Service) streamPurge(r *call) any {
	resp := &server.JSApiStreamPurgeResponse{ApiResponse: wire.ResponseOf(server.JSApiStreamPurgeResponseType)}
	s, body, apiErr := a.purgeRequest(r)
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	if isPartial(&body) {
		a.purgeSteps(r, s, body, resp)
		return nil
	}
	a.Batcher.MakeRoom(len(r.Payload) + frontend.CommandOverhead)
	a.Batcher.Builder().PurgeStream(s.Incarnation(), body)
	a.propose(r)
	return nil
}

// PurgeStep is how many messages one command purges before other work gets a turn. That takes a few
// milliseconds.
const PurgeStep = uint64(20_000)

// purgeTimeout is how long a purge with "keep" waits for the removal of messages that rollups
// replaced. Clients wait five seconds for a response.
const purgeTimeout = int64(4 * time.Second)

func isPartial(body *server.JSApiStreamPurgeRequest) bool {
	return body.Keep > 0 || body.Sequence > 0 || body.Subject != ""
}

// purgeStepOf is smaller than PurgeStep where each purged message concerns many consumers.
func purgeStepOf(s *machine.Stream) uint64 { return max(1, PurgeStep/uint64(1+s.MostConcerned()/8)) }

// purgeSteps purges a part of a stream in steps, so that it does not block other work. It keeps the
// messages that were stored after the first step.
func (a *Service) purgeSteps(r *call, s *machine.Stream, body server.JSApiStreamPurgeRequest, resp *server.JSApiStreamPurgeResponse) {
	step := purgeStepOf(s)
	a.Batcher.MakeRoom(len(r.Payload) + frontend.CommandOverhead)
	a.Batcher.Builder().PurgeStep(s.Incarnation(), step, body)
	a.proposeWith(r, func(result *machine.Result) any {
		resp.Purged += result.Seq
		if result.Err == nil && (result.Seq == step || result.Unmet) {
			bound(&body, result)
			switch {
			case !a.Batcher.Leads() && body.Keep == 0:
				a.holdPurge(r, body)
			case a.Batcher.Leads() && !result.Unmet:
				a.purgeSteps(r, s, body, resp)
			case a.Batcher.Leads() && a.Node.Now()-r.Arrived < purgeTimeout:
				ticket := a.Requests.Keep()
				a.purges = append(a.purges, func() { a.Requests.Resume(ticket, r.Reply, func() { a.purgeSteps(r, s, body, resp) }) })
			default:
				resp.Error, resp.Purged = server.NewJSClusterNotAvailError(), 0
				return resp
			}
			return nil
		}
		a.consumers.Offer(s) // full consumers may be able to deliver again, and no event names the purged messages
		if resp.Error = result.Err; resp.Error == nil {
			resp.Success = true
		} else {
			resp.Purged = 0
		}
		return resp
	})
}

// bound restricts the further steps of a purge to the messages that were stored before its first step.
func bound(body *server.JSApiStreamPurgeRequest, step *machine.Result) {
	if body.Sequence == 0 || body.Sequence > step.Last {
		body.Sequence = step.Last + 1
	}
}

// unfinishedPurge is the outcome of a step that others follow, on the member that forwarded the request.
// If the leader fails now, the next one gets a request with a bound. A request cannot have both a bound
// and "keep", so such a purge fails instead.
func (a *Service) unfinishedPurge(r *call, step *machine.Result) frontend.Outcome {
	var body server.JSApiStreamPurgeRequest
	if a.Decoder.ReadBody(&r.Request, &body, false) != nil || body.Keep > 0 {
		failure, _ := json.Marshal(&server.JSApiStreamPurgeResponse{ // of strings and numbers
			ApiResponse: server.ApiResponse{Type: server.JSApiStreamPurgeResponseType, Error: server.NewJSClusterNotAvailError()},
		})
		return frontend.Outcome{Fallback: true, Respond: true, Payload: failure}
	}
	bound(&body, step)
	rest, _ := json.Marshal(body) // of strings and numbers
	return frontend.Outcome{Unfinished: true, Payload: rest}
}

// ResumePurges continues the purges that had to wait.
func (a *Service) ResumePurges() {
	waiting := a.purges
	a.purges = nil
	for _, resume := range waiting {
		resume()
	}
}

func (a *Service) purgeRequest(r *call) (*machine.Stream, server.JSApiStreamPurgeRequest, *server.ApiError) {
	var body server.JSApiStreamPurgeRequest
	if apiErr := a.Decoder.ReadBody(&r.Request, &body, false); apiErr != nil {
		return nil, body, apiErr
	}
	if body.Sequence > 0 && body.Keep > 0 {
		return nil, body, server.NewJSBadRequestError()
	}
	s, apiErr := a.findStream(r)
	switch {
	case apiErr != nil:
	case s.Config().Sealed:
		apiErr = server.NewJSStreamSealedError()
	case s.Config().DenyPurge:
		apiErr = server.NewJSStreamPurgeFailedError(errors.New("stream purge not permitted"))
	}
	return s, body, apiErr
}
