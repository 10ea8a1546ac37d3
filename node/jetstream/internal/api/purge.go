package api

import (
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// streamPurge removes messages of a stream.
func (a *Service) streamPurge(r *call) *server.ApiError {
	var body server.JSApiStreamPurgeRequest
	if apiErr := a.Decoder.ReadBody(&r.Request, &body, false); apiErr != nil {
		return apiErr
	}
	switch s, apiErr := a.findStream(r); {
	case body.Sequence > 0 && body.Keep > 0:
		return server.NewJSBadRequestError()
	case apiErr != nil:
		return apiErr
	case s.Config().Sealed:
		return server.NewJSStreamSealedError()
	case s.Config().DenyPurge:
		return server.NewJSStreamPurgeFailedError(errors.New("stream purge not permitted"))
	case isPartial(&body):
		a.purgeSteps(r, s, body, 0)
	default:
		a.Batcher.MakeRoom(len(r.Payload) + frontend.CommandOverhead)
		a.Batcher.Builder().PurgeStream(s.Incarnation(), body)
		a.proposeRemoval(r, frontend.Removal{Kind: frontend.StreamPurged, Stream: s.Name()})
	}
	return nil
}

// purgeResponse returns the response to a purge that has ended. A failure does not report the count.
func purgeResponse(purged uint64, apiErr *server.ApiError) any {
	resp := &server.JSApiStreamPurgeResponse{ApiResponse: server.ApiResponse{Type: server.JSApiStreamPurgeResponseType, Error: apiErr}}
	if apiErr == nil {
		resp.Success, resp.Purged = true, purged
	}
	return resp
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

// removesOneObject reports whether a purge is the one with which a library replaces or deletes an object. That is an ordinary write.
func removesOneObject(s *machine.Stream, body *server.JSApiStreamPurgeRequest) bool {
	store, isStore := strings.CutPrefix(s.Name(), "OBJ_")
	return isStore && strings.HasPrefix(body.Subject, "$O."+store+".C.") && server.IsValidLiteralSubject(body.Subject)
}

// purgeStepOf is smaller than PurgeStep where each purged message concerns many consumers.
func purgeStepOf(s *machine.Stream) uint64 { return max(1, PurgeStep/uint64(1+s.MostConcerned()/8)) }

// purgeSteps purges a part of a stream in steps, so that it does not block other work. It keeps the
// messages that were stored after the first step. purged counts the messages of the earlier steps.
func (a *Service) purgeSteps(r *call, s *machine.Stream, body server.JSApiStreamPurgeRequest, purged uint64) {
	step := purgeStepOf(s)
	a.Batcher.MakeRoom(len(r.Payload) + frontend.CommandOverhead)
	a.Batcher.Builder().PurgeStep(s.Incarnation(), step, body)
	a.proposeWith(r, func(result *machine.Result) any {
		if purged == 0 && result.Seq > 0 && !removesOneObject(s, &body) { // now, because this leader may not see the last step
			a.recordRemoval(r, a.AccountName, frontend.Removal{Kind: frontend.StreamPartlyPurged, Stream: s.Name()})
		}
		purged += result.Seq
		if result.Err == nil && (result.Seq == step || result.Unmet) {
			bound(&body, result)
			switch {
			case !result.Unmet:
				a.purgeSteps(r, s, body, purged)
			case a.Node.Now()-r.Arrived < purgeTimeout:
				ticket := a.Requests.Keep()
				a.purges = append(a.purges, func() { a.Requests.Resume(ticket, r.Reply, func() { a.purgeSteps(r, s, body, purged) }) })
			default:
				return purgeResponse(0, server.NewJSClusterNotAvailError())
			}
			return nil
		}
		a.consumers.Offer(s) // full consumers may be able to deliver again, and no event names the purged messages
		return purgeResponse(purged, result.Err)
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
		failure, _ := json.Marshal(purgeResponse(0, server.NewJSClusterNotAvailError())) // of strings and numbers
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
