package api

import (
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
			if body.Sequence == 0 {
				body.Sequence = result.Last + 1
			}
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
