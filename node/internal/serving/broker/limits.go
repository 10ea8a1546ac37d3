package broker

import (
	"cmp"
	"fmt"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
)

// The limits of one connection. docs/reference/limits.md lists them.
const (
	maxClientIDBytes = 1024
	maxSubscriptions = 20_000
	maxTopicAliases  = 64
	// defaultWindow is how many messages with QoS 1 or 2 may be in flight to a client, as in nats-server.
	defaultWindow = 1024
	// sharedWindow is less, so that one member of a shared subscription does not take the whole backlog.
	sharedWindow = 32

	// maxLiveBytes bounds the messages that wait in RAM for one connection. Beyond maxAllLiveBytes for all connections of
	// an account together, each has only fairLiveBytes.
	maxLiveBytes    = 16 << 20
	maxAllLiveBytes = 64 << 20
	fairLiveBytes   = 64 << 10

	// connectionMemory estimates the RAM of an idle connection, with its socket and its login.
	connectionMemory = 20 << 10
)

// The largest limits that a cluster chooses by itself.
const (
	defaultSessionMessages = 100_000
	defaultMessages        = 1_000_000
	defaultBytes           = 1 << 30
)

// Settings are the limits that an operator has set. Zero stands for the default.
type Settings struct {
	SessionMessages uint64 // in the queue of one session
	QueueBytes      uint64 // of all queues of an account
}

// LimitsWithin returns the limits of an account whose cluster has a store and a memory budget of these sizes in bytes.
// By default the queues get an eighth of each, so that absent devices never make the streams refuse messages. For the same
// reason, no setting gives them more than half of the store.
func (s Settings) LimitsWithin(storeBytes, memoryBytes int64) mqttlog.Limits {
	const share = 8
	const perMessage = mqttlog.DeliveryMemory + mqttlog.MessageMemory
	const leastMessages, leastBytes = 2048, 1 << 20
	messages := max(uint64(max(memoryBytes, 0))/share/perMessage, leastMessages)
	store := uint64(max(storeBytes, 0))
	bytes := cmp.Or(s.QueueBytes, min(max(store/share, leastBytes), defaultBytes))
	limits := mqttlog.Limits{
		Messages: min(messages, max(defaultMessages, 2*s.SessionMessages)),
		Bytes:    min(bytes, max(store/2, leastBytes)),
	}
	limits.SessionMessages = min(cmp.Or(s.SessionMessages, defaultSessionMessages), limits.Messages/2)
	limits.SessionBytes = limits.Bytes / 2
	return limits
}

// Sizes are the bytes from which the limits of an account follow.
type Sizes struct {
	Store   int64 // what the store has and can still take; another program may fill the disk for a while
	Allowed int64 // to the account; math.MaxInt64 for no limit
	Memory  int64
}

// LimitsOf is LimitsWithin for the present queues of an account. A lack of free space stops their growth, but takes no
// message out of them. Only a setting does that. r may be nil.
func (s Settings) LimitsOf(r *machine.MQTTRegistry, sizes Sizes) mqttlog.Limits {
	limits := s.LimitsWithin(min(sizes.Store, sizes.Allowed), sizes.Memory)
	if r == nil {
		return limits
	}
	configured := s.LimitsWithin(sizes.Allowed, sizes.Memory)
	needed := 2 * r.QueuedBytes() // all of it may be in one queue
	limits.Bytes = max(limits.Bytes, min(needed, r.Limits.Bytes, configured.Bytes))
	limits.SessionBytes = limits.Bytes / 2
	return limits
}

// SettingsChanged makes a leader take Options.Limits as they are now. Otherwise it takes a small change for the drift of
// a measured size, and ignores it.
func (b *Broker) SettingsChanged() {
	if b.leader != nil {
		b.leader.limits = b.Limits()
	}
}

// maxRetained returns the bounds of an account's retained messages. They follow from those of its queues.
func maxRetained(limits mqttlog.Limits) (topics, bytes uint64) {
	return limits.Messages / 2, limits.Bytes
}

// RetainedWarning describes a stream of retained messages that has nine tenths of a limit, or returns "". s may be nil.
func RetainedWarning(s *machine.Stream, limits mqttlog.Limits) string {
	if s == nil {
		return ""
	}
	topics, bytes := s.Size()
	maxTopics, maxBytes := maxRetained(limits)
	if topics == 0 || (topics < maxTopics-maxTopics/10 && bytes < maxBytes-maxBytes/10) {
		return ""
	}
	return fmt.Sprintf("there are %d retained messages with %d bytes, and the MQTT broker refuses new retained topics from %d messages or %d bytes on; "+
		"clear some with empty retained messages, or raise max_queued_messages and max_queued_mb in [mqtt]", topics, bytes, maxTopics, maxBytes)
}
