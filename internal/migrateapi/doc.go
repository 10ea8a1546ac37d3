// Package migrateapi defines the requests that "holdfast migrate" sends to a cluster. They extend the
// JetStream API, on the subjects $JS.API.STREAM.MIGRATE.<step>.<stream>. node/machine/migration.go
// describes the steps of a run.
//
// The cluster keeps nothing about a client. A request that got no response may have taken effect,
// so the client then asks for the [State] and continues from there.
//
// All bodies are JSON, except that of [Store]:
//
//	body:   | previous sequence | carried bytes | records ...
//	record: | sequence | timestamp | lengths of subject, header and payload | subject | header | payload |
//
// All numbers are uvarints. The previous sequence must be the stream's last. A record that is too
// large for one request continues in the next, which says how many of its bytes were sent before.
package migrateapi
