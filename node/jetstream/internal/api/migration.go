package api

import (
	"holdfast/internal/migrateapi"
	"holdfast/internal/stan/stanmap"
)

// The requests of "holdfast migrate" extend the routing table.
func init() {
	for step, read := range map[string]bool{
		migrateapi.Inspect: true, migrateapi.Sequences: true, migrateapi.Begin: false, migrateapi.Store: false,
		migrateapi.Remove: false, migrateapi.Skip: false, migrateapi.Consumer: false, migrateapi.End: false,
	} {
		endpoints[migrateapi.Endpoint+"."+step] = &endpoint{args: 1, read: read, serve: func(a *Service, r *call) any {
			a.migrations.Serve(step, &r.Request)
			return nil
		}}
	}
	// The front end for NATS Streaming takes the requests for its own cluster ID.
	endpoints[stanmap.ImportEndpoint] = &endpoint{args: 1, read: true, private: true, serve: func(*Service, *call) any {
		return &stanmap.ImportResponse{Error: "the account has no NATS Streaming with that cluster ID, or the node that you are connected to runs an older release"}
	}}
}
