package api

import (
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// refusePeer refuses to take a member out of a stream or a consumer: every stream is on
// every member, so there is none that could take the place.
func (a *Service) refusePeer(r *call) any {
	return &server.ApiResponse{Type: responseType(strings.TrimPrefix(r.Subject, wire.APIPrefix)), Error: a.peerError(r)}
}

// peerError is the reason, in the order in which a cluster of the NATS server looks for one.
func (a *Service) peerError(r *call) *server.ApiError {
	cluster := a.node.Cluster()
	if cluster == nil {
		return server.NewJSClusterRequiredError()
	}
	var body server.JSApiStreamRemovePeerRequest // the other requests have the same
	if apiErr := a.decoder.ReadBody(&r.Request, &body, true); apiErr != nil {
		return apiErr
	}
	if body.Peer == "" {
		return server.NewJSBadRequestError()
	}
	if len(r.Args) > 1 {
		if _, apiErr := a.lookupConsumer(r); apiErr != nil {
			return apiErr
		}
	} else if a.account.Stream(r.Args[0]) == nil {
		return server.NewJSStreamNotFoundError()
	}
	if !isMember(cluster, body.Peer) {
		return server.NewJSClusterPeerNotMemberError()
	}
	return server.NewJSPeerRemapError()
}

// streamCancelMove says that the stream is not being moved.
func (a *Service) streamCancelMove(r *call) any {
	resp := &server.JSApiStreamCancelMoveResponse{ApiResponse: wire.ResponseOf(server.JSApiStreamCancelMoveResponseType)}
	if a.node.Cluster() == nil {
		resp.Error = server.NewJSClusterRequiredError()
	} else if _, resp.Error = a.findStream(r); resp.Error == nil {
		resp.Error = server.NewJSStreamReconfigureNotInProgressError()
	}
	return resp
}
