package impact

import (
	"fmt"
	"math"
	"time"

	"holdfast/internal/forecast"
	"holdfast/node/config"
)

// QueueLimits are the keys of [mqtt] that bound the queues. Zero stands for the default.
type QueueLimits struct {
	Messages, MB   int
	AbsenceSeconds uint32 `json:",omitempty"`
	QueuesQoS0     bool   `json:",omitempty"` // from mqtt.include
	OnlyRaises     bool   `json:",omitempty"` // Messages is from there too, and does not lower the default
}

// QueueLimitsOf takes a checked configuration.
func QueueLimitsOf(cfg *config.Config) QueueLimits {
	absence := uint32(min(cfg.MQTT.MaxSessionAbsence/time.Second, math.MaxUint32))
	limits := QueueLimits{Messages: cfg.MQTT.MaxQueuedMessages, MB: cfg.MQTT.MaxQueuedMB, AbsenceSeconds: absence, OnlyRaises: cfg.HasMosquittosQueueLimit()}
	if file := cfg.Mosquitto(); file != nil {
		limits.QueuesQoS0 = file.QueuesQoS0
	}
	return limits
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

func (c *comparison) harmsToSessions() []forecast.Harm {
	if c.next.Queues.AbsenceSeconds == c.applied.Queues.AbsenceSeconds || c.ExpiringSessions == 0 {
		return nil
	}
	h := c.harm(forecast.Loss, "the new mqtt.max_session_absence would end MQTT sessions with their subscriptions and queues; "+
		"`holdfast sessions` shows since when each is absent")
	h.Amount = fmt.Sprintf(" (such sessions now: %d)", c.ExpiringSessions)
	return []forecast.Harm{h}
}
