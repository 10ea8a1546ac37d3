package api

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// All streams and consumers of a cluster have the same leader: the leader of the log. If a client asks
// any of them to step down, another member leads all of them afterwards.

// streamStepDown transfers leadership to another member.
func (a *Service) streamStepDown(r *call) any {
	resp := &server.JSApiStreamLeaderStepDownResponse{ApiResponse: wire.ResponseOf(server.JSApiStreamLeaderStepDownResponseType)}
	if a.Node.Cluster() == nil {
		resp.Error = server.NewJSClusterRequiredError()
	} else if a.Account.Stream(r.Args[0]) == nil {
		resp.Error = server.NewJSStreamNotFoundError()
	} else {
		resp.Error = a.stepDown(r)
	}
	resp.Success = resp.Error == nil
	return resp
}

// consumerStepDown transfers leadership to another member.
func (a *Service) consumerStepDown(r *call) any {
	resp := &server.JSApiConsumerLeaderStepDownResponse{ApiResponse: wire.ResponseOf(server.JSApiConsumerLeaderStepDownResponseType)}
	if a.Node.Cluster() == nil {
		resp.Error = server.NewJSClusterRequiredError()
	} else if a.Account.Stream(r.Args[0]) == nil {
		resp.Error = server.NewJSStreamNotFoundError()
	} else if resp.Error = cmp.Or(r.CheckLevel(), a.checkConsumerExists(r)); resp.Error == nil {
		resp.Error = a.stepDown(r)
	}
	resp.Success = resp.Error == nil
	return resp
}

// stepDown asks the node to transfer leadership to the member that the request prefers. The transfer
// starts after the response is sent.
func (a *Service) stepDown(r *call) *server.ApiError {
	var body server.JSApiLeaderStepdownRequest
	if apiErr := a.Decoder.ReadBody(&r.Request, &body, false); apiErr != nil {
		return apiErr
	}
	to, err := successor(a.Node.Cluster(), body.Placement)
	if err != nil {
		return server.NewJSClusterNoPeersError(err)
	}
	a.Node.StepDown(to)
	return nil
}

// successor returns the member that a placement names, or "" for any member
// (getStepDownPreferredPlacement of the NATS server). Members have no tags.
func successor(cluster *server.ClusterInfo, placement *server.Placement) (string, error) {
	if placement == nil {
		return "", nil
	}
	if preferred := placement.Preferred; preferred != "" {
		if preferred == cluster.Leader {
			return "", fmt.Errorf("preferred server %q is already leader", preferred)
		}
		if !isMember(cluster, preferred) {
			return "", fmt.Errorf("preferred server %q not known", preferred)
		}
		return preferred, nil
	}
	online := slices.ContainsFunc(cluster.Replicas, func(p *server.PeerInfo) bool { return !p.Offline })
	if !online || placement.Cluster != "" && placement.Cluster != cluster.Name || len(placement.Tags) > 0 {
		return "", errors.New("no replacement peer connected")
	}
	return "", nil
}
