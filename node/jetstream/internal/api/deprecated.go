package api

import (
	"encoding/json"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/serving/frontend"
	"holdfast/node/jetstream/internal/consume"
	"holdfast/node/jetstream/internal/wire"
)

// This file serves the deprecated mode in which only the leader listens to clients; see deprecated.go
// in package jetstream. A member never reaches it, because origins resend their messages.

// HoldReads passes the requests that wait for a barrier to the Handoff, for the next leader.
func (a *Service) HoldReads() {
	a.reads.Drain(func(r *call) { a.Handoff.HoldAccepted(*r.Message()) })
	a.pauseUntil = 0
}

// failReads ends the requests of a failed barrier. During a handoff it holds them for the next leader.
func (a *Service) failReads() {
	if !a.Batcher.Leads() {
		a.HoldReads()
		return
	}
	a.reads.Fail(a.respondUnavailable)
	a.serveReads()
}

// holdPurge leaves the rest of a purge to the next leader.
func (a *Service) holdPurge(r *call, rest server.JSApiStreamPurgeRequest) {
	m := r.Message()
	m.Payload, _ = json.Marshal(rest) // of strings and numbers
	a.Handoff.Hold(*m)
}

// Refused responds that the cluster is not available, unless the request goes to the next leader.
func (c *callCompletion) Refused(*frontend.Waiter) {
	if !c.service.Requests.Forwarded() {
		c.service.respondUnavailable(c.call)
	}
}

// respondUnavailable responds that the cluster cannot serve the request now. The client of a pull
// request is asked to send it again.
func (a *Service) respondUnavailable(r *call) {
	if strings.HasPrefix(r.Subject, wire.NextPrefix) {
		a.consumers.Recall(r.Reply, consume.DemandOf(r.Payload))
		return
	}
	a.respond(r, Unavailable())
}
