package broker

import (
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
)

// pipeline has the packets of a connection that are not finished. They finish in the order in which they have arrived. So
// acknowledgements keep that order (MQTT-4.6.0-2), and a message with QoS 0 does not overtake one with QoS 1.
type pipeline struct {
	requests []request
	finished uint64 // the number of the last request that has left; numbers begin at 1
	// unconfirmed has the costs of retained messages with QoS 0, and of twins. Nothing waits for their commit, but the socket must not
	// read ahead of it without end.
	unconfirmed []int
	progressAt  uint64 // the tick since which the connection has waited for the next outcome
	muted       bool   // it gets no more responses
	stopped     bool   // a message was refused or is in doubt, and those behind it have no effect
	hasGap      bool   // the log may lack a publish that the client will repeat; see outbox.Withdraws
}

// request is a packet of the client.
type request struct {
	response packet.Type // 0 for none
	id       uint16
	reason   packet.Reason
	done     bool
	cost     int

	publish publishRequest
	filters *filterRequest
}

func (p *pipeline) empty() bool { return len(p.requests) == 0 }

// next returns the number that the next request gets.
func (p *pipeline) next() uint64 { return p.finished + uint64(len(p.requests)) + 1 }

func (p *pipeline) find(number uint64) *request {
	if number <= p.finished || number >= p.next() {
		return nil
	}
	return &p.requests[number-p.finished-1]
}

func (h *host) push(c *conn, r request) {
	p := &c.pipeline
	if !p.empty() {
		p.requests = append(p.requests, r)
		return
	}
	if r.done {
		p.finished++
		h.finish(c, &r)
		return
	}
	p.progressAt = h.ticks
	p.requests = append(p.requests, r)
}

// advance finishes the requests whose turn has come.
func (h *host) advance(c *conn) {
	const keptRequests = 2
	p := &c.pipeline
	p.progressAt = h.ticks
	for !p.empty() && p.requests[0].done {
		r := p.requests[0]
		p.requests[0] = request{}
		switch {
		case len(p.requests) > 1:
			p.requests = p.requests[1:]
		case cap(p.requests) > keptRequests:
			p.requests = nil
		default:
			p.requests = p.requests[:0]
		}
		p.finished++
		h.finish(c, &r)
	}
	if c.state == ending {
		h.markDirty(c)
	}
}

func (h *host) finish(c *conn, r *request) {
	response := packet.Packet{Type: r.response, ID: r.id, Reason: r.reason}
	switch {
	case r.filters != nil && r.filters.isInherited:
		return
	case r.filters != nil:
		response.Reasons = r.filters.reasons
		h.startReplays(c, r.filters.replays)
	case r.response == packet.PingResp:
		h.deliver(c) // a client may ping to learn that it has all its messages
	case r.response != packet.PubComp:
		h.finishPublish(c, r, &response)
	}
	if r.cost > 0 {
		c.link.Release(r.cost)
	}
	if r.response != 0 && !c.pipeline.muted {
		h.send(c, &response)
	}
}

// abandon stops waiting for outcomes. The messages that are known to be committed are still routed.
func (h *host) abandon(c *conn) {
	c.pipeline.muted = true
	c.pipeline.unconfirmed = nil
	// A bridge publishes its waiting messages again, and its readings must not overtake those that are in doubt.
	c.pipeline.stopped = c.pipeline.stopped || c.line != nil
	for i := range c.pipeline.requests {
		if r := &c.pipeline.requests[i]; !r.done {
			*r = request{done: true}
		}
	}
	h.advance(c)
}

// applied takes the outcome of a request that is in the log.
func (h *host) applied(c *conn, e *machine.MQTTEvent) {
	r := c.pipeline.find(e.Request)
	switch {
	case e.Outcome == mqttlog.Stale:
		h.abort(c, takenOver)
	case isUnawaited(e.Request):
		c.birth.applied(e)
		h.confirmRetained(c)
	case r == nil:
	case r.filters != nil:
		h.filterApplied(c, r, e.Pattern, e.Group)
	case e.Kind == mqttlog.Published:
		h.publishApplied(c, r, e)
	default:
		r.done = true
	}
	h.order.finishing = h.placeInEntry()
	h.advance(c)
	h.order.finishing = machine.Location{}
}

// answered takes the outcome of a request that is not in the log.
func (h *host) answered(c *conn, outcome *response) {
	r := c.pipeline.find(outcome.request)
	switch {
	case outcome.failure == unavailable && outcome.cause != 0: // see connectLate
		h.refuseSession(c, outcome.cause)
		h.abandon(c)
	case outcome.failure == unavailable:
		h.abort(c, noLeader)
	case isUnawaited(outcome.request):
		if outcome.failure == refused {
			h.refuseRetained(c, outcome)
		}
		h.confirmRetained(c)
	case r == nil:
	case r.filters != nil && outcome.failure == refused:
		h.count(c, outcome.cause, "a subscription")
		h.filterRefused(c, r, outcome.filter.pattern, outcome.filter.group)
	case r.filters != nil:
		r.filters.synced = true
		r.done = r.filters.isDone()
	case outcome.failure == refused:
		h.refusePublish(c, r, outcome.cause, outcome.detail)
	default:
		r.withdraw()
	}
	h.advance(c)
}

func (h *host) expectConfirmation(c *conn, cost int) {
	p := &c.pipeline
	if p.empty() && len(p.unconfirmed) == 0 {
		p.progressAt = h.ticks
	}
	p.unconfirmed = append(p.unconfirmed, cost)
}

func (h *host) confirmRetained(c *conn) {
	p := &c.pipeline
	if len(p.unconfirmed) == 0 {
		return
	}
	c.link.Release(p.unconfirmed[0])
	p.unconfirmed = p.unconfirmed[1:]
	if len(p.unconfirmed) == 0 {
		p.unconfirmed = nil
	}
}
