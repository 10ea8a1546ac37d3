package api

import (
	"bytes"
	"errors"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// messageGet responds with one stored message.
func (a *Service) messageGet(r *call) any {
	resp := &server.JSApiMsgGetResponse{ApiResponse: wire.ResponseOf(server.JSApiMsgGetResponseType)}
	s, body, apiErr := a.messageGetRequest(r)
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	stored, found := request.FindMessage(s, body)
	if !found {
		resp.Error = server.NewJSNoMessageFoundError()
		return resp
	}
	m, ok := a.Reader.Read(stored.Location)
	if !ok { // the message exists, and other nodes can read it
		resp.Error = server.NewJSClusterNotAvailError()
		return resp
	}
	resp.Message = &server.StoredMsg{
		Subject:  string(m.Subject),
		Sequence: stored.Seq,
		Data:     bytes.Clone(m.Payload),
		Time:     time.Unix(0, stored.Stamp).UTC(),
	}
	if !body.NoHeaders {
		resp.Message.Header = bytes.Clone(m.Header)
	}
	return resp
}

// streamRequest finds the stream that a request names and reads its body, which
// must not be empty.
func (a *Service) streamRequest(r *call, body any) (*machine.Stream, *server.ApiError) {
	s, apiErr := a.findStream(r)
	if apiErr == nil {
		apiErr = a.Decoder.ReadBody(&r.Request, body, true)
	}
	return s, apiErr
}

func (a *Service) messageGetRequest(r *call) (*machine.Stream, *server.JSApiMsgGetRequest, *server.ApiError) {
	var body server.JSApiMsgGetRequest
	s, apiErr := a.streamRequest(r, &body)
	if apiErr != nil {
		return nil, nil, apiErr
	}
	nothing := body.Seq == 0 && body.LastFor == "" && body.NextFor == "" && body.StartTime == nil
	if nothing || body.Batch > 0 || body.MaxBytes > 0 || request.Conflicting(&body) {
		return nil, nil, server.NewJSBadRequestError()
	}
	return s, &body, nil
}

// messageDelete deletes one message.
func (a *Service) messageDelete(r *call) any {
	resp := &server.JSApiMsgDeleteResponse{ApiResponse: wire.ResponseOf(server.JSApiMsgDeleteResponseType)}
	s, body, apiErr := a.messageDeleteRequest(r)
	if apiErr != nil {
		resp.Error = apiErr
		return resp
	}
	a.Batcher.MakeRoom(frontend.CommandOverhead)
	a.Batcher.Builder().DeleteMessage(s.Incarnation(), body.Seq, !body.NoErase)
	a.propose(r)
	return nil
}

func (a *Service) messageDeleteRequest(r *call) (*machine.Stream, *server.JSApiMsgDeleteRequest, *server.ApiError) {
	var body server.JSApiMsgDeleteRequest
	s, apiErr := a.streamRequest(r, &body)
	if apiErr != nil {
		return nil, nil, apiErr
	}
	if s.Config().Sealed {
		return nil, nil, server.NewJSStreamSealedError()
	}
	if s.Config().DenyDelete {
		return nil, nil, server.NewJSStreamMsgDeleteFailedError(errors.New("message delete not permitted"))
	}
	return s, &body, nil
}
