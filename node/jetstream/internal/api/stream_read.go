package api

import (
	"cmp"
	"encoding/json/jsontext"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// MaxDeletedDetails bounds the deleted messages that a response lists. Listing that many takes about
// 20 ms.
const MaxDeletedDetails = 500_000

// streamInfo responds with a stream's configuration and state.
func (a *Service) streamInfo(r *call) any {
	resp := &server.JSApiStreamInfoResponse{ApiResponse: wire.ResponseOf(server.JSApiStreamInfoResponseType)}
	s := a.Account.Stream(r.Args[0])
	if s == nil { // unlike other requests, this one checks the stream before the API level
		resp.Error = server.NewJSStreamNotFoundError()
		return resp
	}
	var body server.JSApiStreamInfoRequest
	if resp.Error = a.Decoder.ReadBody(&r.Request, &body, false); resp.Error != nil {
		return resp
	}
	if deleted := s.State().NumDeleted; body.DeletedDetails && deleted > MaxDeletedDetails {
		a.Logger.Warn("a stream has too many deleted messages to list them", "stream", s.Name(), "deleted", deleted, "limit", MaxDeletedDetails)
		resp.Error = server.NewJSInsufficientResourcesError()
		return resp
	}
	resp.StreamInfo = a.describer.Stream(s)
	resp.Alternates = a.describer.Alternates(s)
	r.responseHeader = a.listingHeader(r.Header, s)
	if resp.Cluster == nil { // like a single JetStream server, which names only the leader, and only here
		resp.Cluster = &server.ClusterInfo{Leader: a.NodeName}
	}
	if body.DeletedDetails {
		resp.State.Deleted = s.Deleted()
	}
	if body.SubjectsFilter != "" {
		offset := max(body.Offset, 0)
		page, total := s.SubjectPage(body.SubjectsFilter, offset, server.JSMaxSubjectDetails)
		if total > 0 {
			resp.ApiPaged = server.ApiPaged{Total: total, Offset: offset, Limit: server.JSMaxSubjectDetails}
			return &infoWithSubjects{resp, stateWithSubjects{resp.State, page}}
		}
	}
	return resp
}

// infoWithSubjects is a stream's info that lists its subjects in the order of the store. With the map of
// server.StreamState, filling and sorting a full page would hold up the loop for 100 ms.
type infoWithSubjects struct {
	*server.JSApiStreamInfoResponse
	State stateWithSubjects `json:"state"`
}

type stateWithSubjects struct {
	server.StreamState
	Subjects subjectCounts `json:"subjects,omitempty"`
}

type subjectCounts []machine.SubjectCount

// MarshalJSONTo writes an object with a member for each subject.
func (counts subjectCounts) MarshalJSONTo(e *jsontext.Encoder) error {
	err := e.WriteToken(jsontext.BeginObject)
	for _, c := range counts {
		err = cmp.Or(err, e.WriteToken(jsontext.String(c.Subject)), e.WriteToken(jsontext.Uint(c.Messages)))
	}
	return cmp.Or(err, e.WriteToken(jsontext.EndObject))
}

// pageOf returns the page of a list that begins at offset, and the numbers that describe the page.
func pageOf[T any](all []T, offset, limit int) ([]T, server.ApiPaged) {
	start := min(max(offset, 0), len(all))
	end := min(start+limit, len(all))
	return all[start:end], server.ApiPaged{Total: len(all), Offset: start, Limit: limit}
}

// streamNames responds with the names of streams.
func (a *Service) streamNames(r *call) any {
	resp := &server.JSApiStreamNamesResponse{ApiResponse: wire.ResponseOf(server.JSApiStreamNamesResponseType)}
	var body server.JSApiStreamNamesRequest
	if resp.Error = a.Decoder.ReadBody(&r.Request, &body, false); resp.Error != nil {
		return resp
	}
	page, paged := pageOf(a.Account.Listening(body.Subject), body.Offset, server.JSApiNamesLimit)
	resp.ApiPaged = paged
	if paged.Total > 0 {
		resp.Streams = make([]string, 0, len(page)) // null would mean that there are no streams at all
	}
	for _, s := range page {
		resp.Streams = append(resp.Streams, s.Name())
	}
	return resp
}

// streamList responds with the descriptions of streams.
func (a *Service) streamList(r *call) any {
	resp := &server.JSApiStreamListResponse{
		ApiResponse: wire.ResponseOf(server.JSApiStreamListResponseType),
		Streams:     []*server.StreamInfo{},
	}
	var body server.JSApiStreamListRequest
	if resp.Error = a.Decoder.ReadBody(&r.Request, &body, false); resp.Error != nil {
		return resp
	}
	page, paged := pageOf(a.Account.Listening(body.Subject), body.Offset, server.JSApiListLimit)
	resp.ApiPaged = paged
	for _, s := range page {
		resp.Streams = append(resp.Streams, a.describer.Stream(s))
	}
	return resp
}
