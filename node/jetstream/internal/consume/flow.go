package consume

import (
	"bytes"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	natsheader "holdfast/node/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

const (
	// minWindow is the smallest window of a flow, in bytes.
	minWindow = 64 << 10
	// An answer is quick below quickAnswer and slow above slowAnswer.
	quickResponse = int64(2 * time.Second)
	slowResponse  = int64(4 * time.Second)
)

// flow is the window of a push consumer with flow control: how many bytes may
// be on their way before the client has said that it got some. It starts
// small, doubles with each quick answer and halves with each slow one: what is on
// its way over a slow link holds up everything else there.
type flow struct {
	window      int    // bytes
	pending     int    // bytes sent and not answered for
	asked       int    // bytes that the next answer is for
	requestedAt int64  // when that was asked for
	reply       []byte // subject of the answer that is waited for, empty for none
}

func newFlow() *flow {
	return &flow{window: server.JsFlowControlMaxPending / 16}
}

// stalled reports that the window is used up.
func (f *flow) stalled() bool { return f != nil && f.pending > f.window }

// accountFlow takes note of a message that was sent, and asks for an answer when
// half of the window is used up.
func (c *consumer) accountFlow(size int) {
	f := c.push.flow
	f.pending += size
	switch {
	case len(f.reply) > 0:
		if f.pending-f.asked >= f.window {
			f.asked += size
		}
	case f.pending > f.window/2:
		c.requestFlowResponse()
	}
}

// confirmFlow asks for an answer where answers are acknowledgements and at least
// so many messages wait for one, unless an answer is under way.
func (c *consumer) confirmFlow(least int) {
	f := c.push.flow
	if f == nil || len(f.reply) > 0 || c.config().AckPolicy != server.AckFlowControl {
		return
	}
	if _, unacked := c.machine.Backlog(); unacked >= least {
		c.requestFlowResponse()
	}
}

// requestFlowResponse asks the client to answer once it has handled everything so far.
func (c *consumer) requestFlowResponse() {
	f := c.push.flow
	f.reply = fmt.Appendf(f.reply[:0], "%s%s.%s", wire.FlowPrefix, c.key, wire.RandomName(c.set.random, 4))
	f.asked, f.requestedAt = f.pending, c.set.node.Now()
	c.set.scratch = append(c.set.scratch[:0], wire.StatusFlowControl...)
	c.set.bus.Publish(c.push.subject, f.reply, c.set.scratch, nil)
}

// HandleFlowControl takes the answer to a flow control request; its subject is
// $JS.FC.<stream>.<consumer>.<word>.
func (cs *Set) HandleFlowControl(m *frontend.Message) {
	key := m.Subject[len(wire.FlowPrefix):]
	end := bytes.LastIndexByte(key, '.')
	if end < 0 {
		return
	}
	c := cs.byName[string(key[:end])]
	if c == nil || c.push == nil || c.push.flow == nil {
		return
	}
	f := c.push.flow
	if !bytes.Equal(m.Subject, f.reply) {
		return
	}
	switch took := cs.node.Now() - f.requestedAt; {
	case took < quickResponse:
		f.window = min(2*f.window, server.JsFlowControlMaxPending)
	case took > slowResponse:
		f.window = max(f.window/2, minWindow)
	}
	f.pending = max(f.pending-f.asked, 0)
	f.asked, f.reply = 0, f.reply[:0]
	if c.config().AckPolicy == server.AckFlowControl {
		c.acknowledgeFlow(m.Header)
	}
	if f.stalled() { // what was sent since is more than a smaller window
		c.requestFlowResponse()
	}
	c.schedule()
}

// acknowledgeFlow takes the answer to a flow control request as acknowledgement
// of everything up to what its header says.
func (c *consumer) acknowledgeFlow(header []byte) {
	streamSeq, ok := wire.ParseNumber(natsheader.Value(header, server.JSLastStreamSeq))
	if !ok || streamSeq == 0 {
		return
	}
	consumerSeq, _ := wire.ParseNumber(natsheader.Value(header, server.JSLastConsumerSeq))
	c.addAck(machine.Ack{Kind: machine.AckDone, StreamSeq: streamSeq, ConsumerSeq: consumerSeq, Deliveries: 1}, nil)
}
