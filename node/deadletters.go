package node

import (
	"cmp"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// shownBlockedConsumers bounds the consumers with blocked dead letters that a status names.
const shownBlockedConsumers = 5

// describeDeadLetters adds the dead letters that cannot be stored to a status.
func describeDeadLetters(s *Status, m *machine.Machine) {
	blocked := m.BlockedConsumers()
	for i, c := range blocked {
		letters := c.DeadLetters()
		if s.BlockedDeadLetters += letters.Waiting; i < shownBlockedConsumers {
			s.Warnings = append(s.Warnings, fmt.Sprintf("the dead letters of consumer %q cannot be stored, and %d wait in stream %q of account %s: %s",
				c.Name(), letters.Waiting, c.Stream().Name(), cmp.Or(c.Stream().Account().Name(), server.DEFAULT_GLOBAL_ACCOUNT), letters.Obstacle))
		}
	}
	if more := len(blocked) - shownBlockedConsumers; more > 0 {
		s.Warnings = append(s.Warnings, fmt.Sprintf("the dead letters of %d more consumers cannot be stored: see the metric holdfast_consumer_waiting_dead_letters", more))
	}
}
