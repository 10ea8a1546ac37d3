package broker

import (
	"strings"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/internal/serving/frontend"
)

// The rule: a connect that is refused for lack of memory leaves its session and its last will as they were. So the refusal must
// precede the commit, although the filters of a resumed session take their memory only afterwards. Such a connect therefore
// waits while earlier ones, in any account, could use up the budget.

func (h *host) freeMemory() int64 {
	return h.admission.ForReader(0).FreeMemory(frontend.ForDelivering)
}

func (h *host) checkMemory(c *conn) *packet.Error {
	isBridge := c.line != nil // only a bridge can free the memory of its backlog
	if isBridge || h.freeMemory() >= 0 {
		return nil
	}
	h.count(c, mqttlog.NoMemory, "a connection")
	return &packet.Error{Reason: packet.QuotaExceeded, Text: "the node's memory budget has no space for another connection"}
}

// arrive takes a connect that has passed its checks.
func (h *host) arrive(c *conn) {
	if c.line != nil || h.maxFilterMemory(c.clientID) == 0 {
		h.awaitTurn(c)
		return
	}
	h.arrivals = append(h.arrivals, c)
	h.admitArrivals()
}

// admitArrivals decides on as many waiting connects as it can.
func (h *host) admitArrivals() {
	for len(h.arrivals) > 0 && h.admission.ExpectedMemory() <= max(h.freeMemory(), 0) {
		c := h.arrivals[0]
		h.arrivals[0] = nil
		h.arrivals = h.arrivals[1:]
		if c.state != connecting {
			continue
		}
		if refusal := h.checkMemory(c); refusal != nil {
			h.end(c, *refusal, dropWill)
			continue
		}
		c.greeting.expectedBytes = h.maxFilterMemory(c.clientID)
		h.admission.ExpectReaders(c.greeting.expectedBytes)
		h.awaitTurn(c)
	}
}

// finishArrival follows a connect that was accepted or closed.
func (h *host) finishArrival(g *greeting) {
	h.admission.ExpectReaders(-g.expectedBytes)
	g.expectedBytes = 0
	h.admitArrivals()
}

// maxFilterMemory returns the bytes that a stored session's filters take at this host if they share nothing with other filters.
func (h *host) maxFilterMemory(clientID string) (bytes int64) {
	r := h.registry()
	if r == nil || r.Session(clientID) == nil {
		return 0
	}
	for _, stored := range r.Session(clientID).Subscriptions {
		depthBytes := int32(strings.Count(stored.Pattern, ".") * levelBytes)
		alone := subscription{Subscription: stored.Subscription, isFirst: true, depthBytes: depthBytes}
		bytes += alone.heldMemory()
	}
	return bytes
}
