package api

import "holdfast/internal/migrateapi"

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
