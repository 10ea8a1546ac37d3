package consume

import (
	"bytes"
	"time"
)

// unheardTimeout bounds how long a pull request waits for the subscription of its client.
const unheardTimeout = int64(2 * time.Second)

// unheardPull is a pull request whose inbox this node's NATS server does not know. Another member
// forwards the request over the mesh, and the subscription takes a route, so it may come later. Or
// the client has left already. In both cases a delivery would be lost.
type unheardPull struct {
	pull            // reply, interest, importer and demand
	header, payload []byte
	arrived         int64
}

// holdUnheard keeps a request whose client does not listen yet, and reports whether it did.
func (c *consumer) holdUnheard(reply, header, payload []byte) bool {
	p := pull{interest: string(reply), importer: importerOf(c.set.ServerBus, reply, header)}
	if p.listens(c.set.Bus) || len(c.unheard) >= MaxWaiting {
		return false
	}
	now := c.set.Node.Now()
	p.reply = bytes.Clone(reply)
	p.readDemand(payload)
	c.unheard = append(c.unheard, &unheardPull{pull: p, header: bytes.Clone(header), payload: bytes.Clone(payload), arrived: now})
	c.wakeAt(later(now, int64(time.Millisecond)))
	return true
}

// retryUnheard takes the requests whose clients listen by now, and drops those that waited too long.
func (c *consumer) retryUnheard(now int64) {
	held := c.unheard
	c.unheard = nil
	for _, u := range held {
		switch age := now - u.arrived; {
		case u.listens(c.set.Bus):
			c.handlePull(u.reply, u.header, u.payload, false)
		case age < unheardTimeout:
			c.unheard = append(c.unheard, u)
			c.wakeAt(later(now, max(int64(time.Millisecond), age/4)))
		}
	}
}
