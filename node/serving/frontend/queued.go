package frontend

import (
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
)

// PassingBacklogBytes is the backlog up to which a connected MQTT session still gets messages in a full store. It also bounds
// each of these messages.
const PassingBacklogBytes = 64 << 10

// AdmitQueued charges the disks and the memory for the copy of a publish that the MQTT queues take. It returns why the copy
// is refused, or 0. It may add mqttlog.LacksSpace to the command, so that no message is refused for a session that would get QoS 0.
func AdmitQueued(a Admission, r *machine.MQTTRegistry, c *mqttlog.Command, m *Message) mqttlog.Cause {
	shortage, diskBytes := mqttlog.NoSpace, DiskBytes(len(m.Header)+len(m.Payload), len(m.Subject))
	switch {
	// The queues have their own limit, at which a new message displaces an old one.
	case !a.For(Nobody, nil).TakeMemory(mqttlog.MessageMemory+mqttlog.DeliveryMemory, ForReplacing):
		return mqttlog.NoMemory
	case a.queue.memory.budget.StoreInRAM && r.IsOpen() &&
		a.For(Messages, a.batcher.options.Machine.StreamOf(r.QueueStream)).FreeMemory(ForQueueing) <= 0:
		shortage = mqttlog.NoMemory
	case a.TakeDisk(diskBytes):
		return 0
	}
	if c.Has(mqttlog.KeepsQoS0) {
		c.Flags |= mqttlog.LacksSpace
	}
	use := ForPassing
	isQueued, keepUp := r.Receivers(string(m.Subject), c.QoS, PassingBacklogBytes)
	switch {
	case !isQueued:
	case keepUp && len(m.Payload) <= PassingBacklogBytes, len(m.Payload) == 0:
		use = ForState // it stays if a client does not acknowledge it
	case shortage == mqttlog.NoSpace && a.TakeSmall(a.batcher.options.Machine.StreamOf(r.QueueStream), diskBytes):
		return 0
	default:
		return shortage
	}
	fits := a.Pass(diskBytes, use)
	if !fits {
		return mqttlog.NoSpace
	}
	return 0
}
