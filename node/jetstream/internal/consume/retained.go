package consume

import (
	"strings"
	"time"

	"holdfast/node/internal/frontend"
)

// The NATS server of every node has a table of the MQTT topics with a retained message. It is
// filled by a push consumer without acknowledgements, which that server makes once, when its first
// client of MQTT connects. What does not arrive is missing there until the node restarts: nothing
// tells the server of a gap. So the consumer begins anew where there may be one. Its stream has
// one message for each topic, and to get that twice changes nothing.

const (
	// retainedPrefix begins the names of these consumers (mqttCreateAccountSessionManager of the
	// NATS server).
	retainedPrefix = "$MQTT_rmsgs_"
	// retainedThreshold is how long they may be unused. The NATS server asks for five minutes, and
	// does not make another one when its node was cut off for longer. A node that restarts does, and
	// leaves the old one behind.
	retainedThreshold = int64(7 * 24 * time.Hour)
)

// fillsRetained reports whether the consumer is such a one.
func (c *consumer) fillsRetained() bool {
	return c.push != nil && !c.returns() && strings.HasPrefix(c.machine.Name(), retainedPrefix)
}

// restart has a consumer deliver everything again.
func (c *consumer) restart() {
	c.set.batcher.MakeRoom(frontend.CommandOverhead)
	c.set.batcher.Builder().ResetConsumer(c.machine.Incarnation(), 1)
	c.set.batcher.Wait(frontend.Waiter{Completion: (*acksCompletion)(c)}, nil) // it is looked at again then
}
