// Package migration serves the requests of "holdfast migrate", which package migrateapi defines. It
// checks each request and turns it into commands of the state machine (node/machine/migration.go).
//
// A [Service] owns only the beginnings of messages that continue in a later request. All progress is
// in the replicated stream, so a migration continues after a change of leader.
//
// While the node leads, the caller passes on the requests. It calls Reset when the role changes. All
// calls come from the front end's goroutine.
package migration
