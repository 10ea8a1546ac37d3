package api

import (
	"holdfast/internal/migrateapi"
	"holdfast/node/jetstream/internal/request"
)

// Migrations is the part of the migration component that this package uses.
type Migrations interface {
	Serve(step string, r *request.Request)
}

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
}
