package impact

import (
	"fmt"

	"holdfast/internal/forecast"
	"holdfast/node/config"
)

// QueueLimits are the keys of [mqtt] that bound the queues. Zero stands for the default.
type QueueLimits struct{ Messages, MB int }

// QueueLimitsOf takes a checked configuration.
func QueueLimitsOf(cfg *config.Config) QueueLimits {
	return QueueLimits{Messages: cfg.MQTT.MaxQueuedMessages, MB: cfg.MQTT.MaxQueuedMB}
}

func (c *comparison) harmsToQueues() []forecast.Harm {
	if c.next.Queues == c.applied.Queues || c.ExcessQueued == 0 {
		return nil
	}
	h := c.harm(forecast.Loss, "the new mqtt.max_queued_messages or mqtt.max_queued_mb would drop messages that wait for MQTT devices; "+
		"keep the limit, or let the devices fetch their messages first")
	h.Amount = fmt.Sprintf(" (messages in the affected queues now: %d)", c.ExcessQueued)
	return []forecast.Harm{h}
}
