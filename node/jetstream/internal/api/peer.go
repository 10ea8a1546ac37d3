package api

import (
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// refusePeer refuses to remove a member from a stream or a consumer. Every stream is on every member,
// so no other member could take its place.
func (a *Service) refusePeer(r *call) any {
	return &server.ApiResponse{Type: responseType(strings.TrimPrefix(r.Subject, wire.APIPrefix)), Error: a.peerError(r)}
}

// peerError returns the reason for the refusal. It checks in the same order as a cluster of NATS
// servers.
func (a *Service) peerError(r *call) *server.ApiError {
	cluster := a.Node.Cluster()
	if cluster == nil {
		return server.NewJSClusterRequiredError()
	}
	var body server.JSApiStreamRemovePeerRequest // the other peer requests have the same fields
	if apiErr := a.Decoder.ReadBody(&r.Request, &body, true); apiErr != nil {
		return apiErr
	}
	if body.Peer == "" {
		return server.NewJSBadRequestError()
	}
	if len(r.Args) > 1 {
		if apiErr := a.checkConsumerExists(r); apiErr != nil {
			return apiErr
		}
	} else if a.Account.Stream(r.Args[0]) == nil {
		return server.NewJSStreamNotFoundError()
	}
	if !isMember(cluster, body.Peer) {
		return server.NewJSClusterPeerNotMemberError()
	}
	return server.NewJSPeerRemapError()
}

// streamCancelMove responds that the stream is not being moved.
func (a *Service) streamCancelMove(r *call) any {
	resp := &server.JSApiStreamCancelMoveResponse{ApiResponse: wire.ResponseOf(server.JSApiStreamCancelMoveResponseType)}
	if a.Node.Cluster() == nil {
		resp.Error = server.NewJSClusterRequiredError()
	} else if _, resp.Error = a.findStream(r); resp.Error == nil {
		resp.Error = server.NewJSStreamReconfigureNotInProgressError()
	}
	return resp
}
