package respond

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// Responder sends status messages.
type Responder struct {
	bus     wire.Bus
	imports []string

	scratch []byte // the header that is being built
}

// Status sends a control message. status is its whole header.
func (r *Responder) Status(to []byte, status string) {
	r.scratch = append(r.scratch[:0], status...)
	r.bus.Publish(to, nil, r.scratch, nil)
}

// NoResponders responds as the NATS server does when a subject has no subscriber. The front end
// subscribes to the whole API, so it has to report a missing consumer or stream itself.
// It stays silent on a subject where the account imports a service, because that service may respond.
func (r *Responder) NoResponders(to, subject []byte) {
	if len(to) == 0 {
		return
	}
	for _, service := range r.imports {
		if server.SubjectsCollide(service, string(subject)) {
			return
		}
	}
	b := append(r.scratch[:0], "NATS/1.0 503\r\nNats-Subject: "...)
	b = append(b, subject...)
	r.scratch = append(b, wire.CRLF+wire.CRLF...)
	r.bus.Publish(to, nil, r.scratch, nil)
}
