package consume

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/window"
	"holdfast/node/jetstream/internal/wire"
)

const (
	// maxGuesses bounds the guessed deliveries in one batch.
	maxGuesses = 64
	// MaxMisses is how many guesses in a row may find nothing. Then the consumer's filter seldom
	// matches, and guessing stops.
	MaxMisses = 3
)

// guessDeliveries adds deliveries to the closing batch for the consumers that wait for the streams
// that the batch writes to. Usually a new message matches, and the client gets it one commit earlier.
// The same holds for a message that waits for its key, if the batch has acks of its consumer.
func (cs *Set) guessDeliveries() {
	if len(cs.touched) == 0 && len(cs.acked) == 0 {
		return
	}
	now, guesses, size := cs.Node.Now(), 0, max(cs.Batcher.OpenBytes(), wire.MinMessageCost*cs.Batcher.Builder().Slots())
	for _, st := range cs.touched {
		st.touched = false
		for _, c := range st.waiting {
			if guesses < maxGuesses && c.mayGuess(now) {
				guesses++
				c.guess(size, now)
			}
		}
	}
	clear(cs.touched)
	cs.touched = cs.touched[:0]
	for _, c := range cs.acked {
		if guesses < maxGuesses && c.machine.WaitingForKeys() > 0 && c.mayGuess(now) {
			guesses++
			c.guess(size, now)
		}
	}
}

// guess adds a Deliver whose messages are expected to have that many bytes.
func (c *consumer) guess(size int, now int64) {
	wanted, bytes := pushWindow, MaxDeliverBytes
	if c.push == nil {
		commands := max(c.set.Batcher.Builder().Slots(), 1) // each may be a message for this consumer
		g := c.grant(c.pulls.head, commands, window.Cost(size/commands), now, nothingDue)
		if g.first == nil || g.first.bytes > 0 {
			return
		}
		wanted, bytes = min(c.demand(g.first, 0), MaxDeliverMessages, g.messages), g.bytes
	}
	if wanted = min(wanted, c.portion); c.takeDeliveries(wanted) {
		c.set.Batcher.Builder().Deliver(c.machine.Incarnation(), wanted, int64(bytes))
		c.waitForDeliver(nil, size, true)
	}
}

func (c *consumer) mayGuess(now int64) bool {
	if c.gone || c.delivering || c.misses >= MaxMisses || c.retryAt > now || c.pausedUntil > now || c.pace != nil ||
		c.subscribed.unconfirmed > 0 || c.set.outbound() > c.set.MaxOutbound ||
		c.repair != nil || c.onlyNew() || c.needsPrefetch(c.set.Batcher.NextTimestamp(now)) {
		return false
	}
	if c.push != nil {
		return c.push.flow == nil && c.push.active && c.machine.RelaysInto() == nil
	}
	// A guess needs to know in advance which request gets the next message, and how much it can take.
	if policy := c.config().PriorityPolicy; policy != server.PriorityNone && policy != server.PriorityPrioritized {
		return false
	}
	return c.pulls.head != nil && !c.due(now) && c.pulls.head.bytes == 0 && c.pulls.head.listens(c.set.Bus)
}
