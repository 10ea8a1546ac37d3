package env

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// SendStatus sends a control message. status is its whole header.
func (e *Env) SendStatus(to []byte, status string) {
	e.scratch = append(e.scratch[:0], status...)
	e.Bus.Publish(to, nil, e.scratch, nil)
}

// NoResponders responds as the NATS server does when a subject has no subscriber. The front end
// subscribes to the whole API, so it has to report a missing consumer or stream itself.
// It stays silent on a subject where the account imports a service, because that service may respond.
func (e *Env) NoResponders(to, subject []byte) {
	if len(to) == 0 || e.IsImported(subject) {
		return
	}
	b := append(e.scratch[:0], "NATS/1.0 503\r\nNats-Subject: "...)
	b = wire.AppendText(b, subject)
	e.scratch = append(b, wire.CRLF+wire.CRLF...)
	e.Bus.Publish(to, nil, e.scratch, nil)
}

// IsImported reports whether the account imports a service on a subject.
func (e *Env) IsImported(subject []byte) bool {
	return slices.ContainsFunc(e.Imports, func(service string) bool { return server.SubjectsCollide(service, string(subject)) })
}
