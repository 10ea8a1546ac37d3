package consume

import (
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// A local Set serves cursors (machine.Cursors) instead of the consumers of the log, in any role. It proposes
// nothing: it reads the next messages, advances the cursor and sends them in one step. Its owner sees to it that
// the state is new enough for a pull request that does not wait.

// Local connects a local Set to the owner of the cursors.
type Local struct {
	Cursors *machine.Cursors
	// Unused asks the owner to close a cursor that has reached its inactivity threshold.
	Unused func(*machine.Consumer)
	// Delivered reports that so many messages were sent.
	Delivered func(count int)
}

// maxLocalBytes bounds the messages that a cursor sends before the next consumer has its turn.
const maxLocalBytes = 256 << 10

// InitLocal prepares a local Set. It shares the bus with logged, the Set for the consumers of the log.
func (cs *Set) InitLocal(logged *Set, local Local) {
	cs.Init(logged.Env, logged.advisor, logged.peers)
	cs.local, cs.listeners = &local, logged.listeners
	cs.windows = logged.windows
}

// IsNoWait reports whether a pull request asks only for the messages that exist.
func IsNoWait(payload []byte) bool {
	r, _ := parsePullRequest(payload) // an invalid request is refused later
	return r.NoWait
}

// deliverLocally is addDeliver for a cursor.
func (c *consumer) deliverLocally(target *pull, messages, bytes int) {
	now := c.set.Node.Now()
	messages = c.readable(messages, min(bytes, maxLocalBytes), nothingDue)
	if messages == 0 {
		return
	}
	result := machine.Result{Deliveries: c.set.local.Cursors.Advance(c.machine, messages, now)}
	c.delivered(target, false, &result)
	c.dropPrefetch()
	c.set.local.Delivered(len(result.Deliveries))
}

// listenForFlow subscribes a cursor to its flow control responses, at whichever node they enter the cluster.
// Most readers end before their first request, and so never subscribe. The subscription travels ahead of the request.
func (c *consumer) listenForFlow(listens bool) {
	if c.subscribed.flow == listens {
		return
	}
	c.subscribed.flow = listens
	change := c.set.Bus.Unsubscribe
	if listens {
		change = c.set.Bus.Subscribe
	}
	if !c.set.ScopedReplies {
		change(wire.FlowPrefix+c.key+".*", "")
	}
	if c.set.ScopedReplies || c.set.Domain != "" { // with a domain, the form can change while the cursor lives
		change(wire.FlowPrefix+c.set.scope+"."+c.key+".*", "")
	}
}

// Dismiss tells the subscriber of a push consumer that the consumer is about to end.
func (cs *Set) Dismiss(m *machine.Consumer) {
	if c := cs.byIncarnation[m.Incarnation()]; c != nil && c.push != nil {
		c.dismiss()
	}
}

// DismissLost tells a client that its consumer has ended with another member. Inbox is the deliver subject of
// a push consumer, or else the reply subject of a pull request.
func (cs *Set) DismissLost(inbox string, push bool) {
	if push {
		cs.sendSequences([]byte(inbox), unreachedSeq, 0, 0, nil)
	} else {
		cs.SendStatus([]byte(inbox), wire.StatusConsumerDeleted)
	}
}
