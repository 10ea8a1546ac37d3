// Package permit derives the permissions of the NATS server from the [[user]] tables of one account. It also
// completes the denials of the users that are defined as for nats-server (foreign.go). It keeps no state.
//
// A user gets a list of allowed subjects, so a subject that this package does not know is refused. The server has
// no way to allow "every subject but these, except for those". So a publish subject that begins with a wildcard, and
// thereby covers JetStream's own subjects, is accepted only where denials can close the rest (wildcard.go).
//
// Permissions see subjects and no payloads, so they allow more than a table does. Package rights refuses the rest.
// It also keeps a reader from the consumers of other users, so permissions name those only where it does not see a request.
// The permissions for acks cover a consumer's name in every cluster. The embedded server confines those (natsembed/ackborder.go).
package permit
