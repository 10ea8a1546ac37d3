package broker

import (
	"cmp"
	"fmt"
	"math"

	"holdfast/internal/buffers"
	"holdfast/internal/holder"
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
	// an account together, each has only fairLiveBytes, and only one message while the heap is full.
	maxLiveBytes    = 16 << 20
	maxAllLiveBytes = buffers.LiveMessages
	fairLiveBytes   = 64 << 10
)

// The bounds of the limits that a cluster chooses by itself.
const (
	leastSessionMessages = 100_000
	fedSessionMessages   = 1_000_000_000 // in effect none, because the memory ends first
	defaultMessages      = 1_000_000
	defaultBytes         = 1 << 30
)

// Settings are the limits that an operator has set. Zero stands for the default.
type Settings struct {
	SessionMessages uint64 // in the queue of one session
	// OnlyRaises says that SessionMessages is from Mosquitto's file, and does not lower the default.
	OnlyRaises     bool
	QueueBytes     uint64 // of all queues of an account
	AbsenceSeconds uint32 // after which any session expires
	QueuesQoS0     bool   // absent sessions keep the messages that they get with QoS 0

	isFed bool // see For
}

// For returns the settings with the defaults of an account. After an outage, a source feeds its whole backlog faster than
// any subscriber reads. So such an account has no default limit on the messages of a queue. To slow the source instead would
// let one stuck subscriber stop the stream.
func (s Settings) For(account *machine.Account) Settings {
	s.isFed = len(account.FedSubjects()) > 0
	return s
}

// sessionMessages returns the limit of one queue for a memory budget of that size. By default a queue may take a sixteenth of
// the budget. Without any limit, one forgotten session would take the memory that keys and messages need.
func (s Settings) sessionMessages(budgetBytes int64) uint64 {
	const waitingMessageMemory, step = 25, 1000 // members with nearly equal budgets choose the same limit
	byDefault := min(max(uint64(budgetBytes)/16/waitingMessageMemory/step*step, leastSessionMessages), fedSessionMessages)
	if s.isFed {
		byDefault = fedSessionMessages
	}
	if s.OnlyRaises {
		return max(s.SessionMessages, byDefault)
	}
	return cmp.Or(s.SessionMessages, byDefault)
}

// By default the queues get an eighth of the store, and the retained messages follow from an eighth of the memory. So absent
// devices never make the streams refuse messages.
const defaultShare = 8

// bytesWithin returns Limits.Bytes for a store of that size. No setting gives the queues more than half of it.
func (s Settings) bytesWithin(storeBytes int64) uint64 {
	const least = 1 << 20
	store := uint64(max(storeBytes, 0))
	wanted := cmp.Or(s.QueueBytes, min(max(store/defaultShare, least), defaultBytes))
	return min(wanted, max(store/2, least))
}

// messagesWithin returns Limits.Messages for a memory budget of that size.
func (s Settings) messagesWithin(memoryBytes int64) uint64 {
	const perMessage, least = mqttlog.DeliveryMemory + mqttlog.MessageMemory, 2048
	fitting := max(uint64(max(memoryBytes, 0))/defaultShare/perMessage, least)
	return min(fitting, max(defaultMessages, 2*s.SessionMessages))
}

// Sizes are the bytes from which the limits of an account follow.
type Sizes struct {
	Store   int64 // what the store has and can still take; another program may fill the disk for a while
	Allowed int64 // to the account; math.MaxInt64 for no limit
	Memory  int64
	// UsedMemory is what the whole state takes of Memory.
	UsedMemory int64
	// Budget is the whole memory budget, or 0 if there is none. Memory is less if IsStoreInRAM, by the size of the store.
	Budget       int64
	IsStoreInRAM bool
}

// SharedLimitsOf returns the limits for the present queues of an account, and never takes a message out of them. r may be nil.
//
// Limits can fall without anybody's consent: a disk fills, a quota changes, or a member with other settings is elected. So the
// log records the two settings, and a lower one waits until the queues fit into half of it, where the status begins to warn.
// A lack of space in the store or in the memory only stops their growth, for as long as it lasts.
func (s Settings) SharedLimitsOf(r *machine.MQTTRegistry, sizes Sizes) mqttlog.Limits {
	store := min(sizes.Store, sizes.Allowed)
	bearable := Settings{QueueBytes: math.MaxInt64}.bytesWithin(store)
	limits := mqttlog.Limits{
		Messages: s.messagesWithin(sizes.Memory), SessionMessages: s.sessionMessages(sizes.Budget),
		GrantedBytes: cmp.Or(s.QueueBytes, s.bytesWithin(store)), Memory: queueMemory(r, sizes), AbsenceSeconds: s.AbsenceSeconds,
	}
	if r.GatewayStage() != mqttlog.StageIdle {
		return limits.Lifted()
	}
	var keptBytes uint64
	if r != nil {
		old, needed := r.Limits, r.NeededTotals()
		if old.AreLifted() {
			// A conversion has just ended. The settings count on top of its backlogs, or the first new message would push
			// out an old one before that device had the time to return.
			old.SessionMessages = r.NeededLimits().SessionMessages + limits.SessionMessages
			old.GrantedBytes = needed.Bytes + limits.GrantedBytes
			old.Bytes = old.GrantedBytes
		}
		if limits.SessionMessages < old.SessionMessages && r.NeededLimits().SessionMessages > limits.SessionMessages/2 {
			limits.SessionMessages = old.SessionMessages
		}
		if needed.Bytes > limits.GrantedBytes/2 {
			limits.GrantedBytes = max(limits.GrantedBytes, old.GrantedBytes, old.Bytes)
		}
		keptBytes = min(old.Bytes, needed.Bytes)
		// The queues of level 8 had no limit on their memory.
		limits.Memory = max(limits.Memory, min(cmp.Or(old.Memory, math.MaxUint64), needed.Memory))
	}
	limits.SessionBytes = min(limits.GrantedBytes, max(bearable, keptBytes))
	limits.Bytes = min(limits.SessionBytes, max(queueBytesInRAM(r, sizes), keptBytes))
	return limits
}

// queueBytesInRAM returns the bytes to which the memory budget lets the queues of an account grow. On a RAM disk their messages
// are memory, so they follow the rule of queueMemory: they leave the last eighth, but a sixteenth is theirs in any case.
func queueBytesInRAM(r *machine.MQTTRegistry, sizes Sizes) uint64 {
	if !sizes.IsStoreInRAM {
		return math.MaxUint64
	}
	const least = 1 << 20
	own, accounts := int64(0), 1
	if r != nil {
		own = int64(r.QueuedBytes())
		_, accounts = r.UsageOfAll()
	}
	growth := sizes.Memory - sizes.UsedMemory - sizes.Budget/8
	return uint64(max(own+growth, sizes.Budget/16/int64(accounts), least))
}

// queueMemory returns the RAM to which the queues of an account may grow. The sessions, subscriptions and queues of all accounts
// together get half of the budget, and the queues leave its last eighth to the streams. But a sixteenth is theirs in any case,
// divided among the accounts, or large streams would make every absent device lose its few messages.
func queueMemory(r *machine.MQTTRegistry, sizes Sizes) uint64 {
	const least, most = 512 << 10, 1 << 50
	budget := min(sizes.Memory, most)
	own, ofMQTT, accounts := int64(r.Usage().Queues), int64(0), 1
	if r != nil {
		all, count := r.UsageOfAll()
		ofMQTT = int64(all.Sessions + all.Subscriptions + all.Queues)
		accounts = count
	}
	growth := min(budget/2-ofMQTT, budget-budget/8-sizes.UsedMemory)
	return uint64(max(own+growth, budget/16/int64(accounts), least))
}

// Lowered returns the ceilings for mqttlog.Limits.Least. One that these settings do not make lower than the old ones is math.MaxUint64.
func (s Settings) Lowered(old Settings, budgetBytes int64) (ceilings mqttlog.Limits) {
	ifLower := func(next, before uint64) uint64 {
		if next < before {
			return next
		}
		return math.MaxUint64
	}
	return mqttlog.Limits{
		Bytes:           ifLower(s.bytesWithin(math.MaxInt64), old.bytesWithin(math.MaxInt64)),
		SessionMessages: ifLower(s.sessionMessages(budgetBytes), old.sessionMessages(budgetBytes)),
	}
}

// SettingsChanged makes a leader log Options.Limits at once, below the ceilings of Settings.Lowered. That may shorten a
// queue, so the reload needs the operator's consent.
func (b *Broker) SettingsChanged(ceilings mqttlog.Limits) {
	l := b.leader
	if l == nil {
		return
	}
	l.limits = b.Limits().Least(ceilings)
	if l.registry().IsOpen() {
		l.writeLimits()
	}
}

// RetainedWouldFit reports whether retained messages are near their limit, but would not be with a memory budget of so many
// bytes. retained may be nil.
func RetainedWouldFit(s Settings, retained *machine.Stream, limits mqttlog.Limits, memoryBytes int64) bool {
	if retained == nil {
		return false
	}
	topics, bytes := retained.Size()
	raised := limits
	raised.Messages = s.messagesWithin(memoryBytes)
	return mqttlog.NearsRetainedLimit(limits, topics, bytes) && !mqttlog.NearsRetainedLimit(raised, topics, bytes)
}

// RetainedWarning describes a stream of retained messages that has nine tenths of a limit, or returns "". s may be nil.
// isLowered says that other data on a RAM disk has lowered that limit.
func RetainedWarning(s *machine.Stream, limits mqttlog.Limits, isLowered bool) string {
	if s == nil {
		return ""
	}
	topics, bytes := s.Size()
	if !mqttlog.NearsRetainedLimit(limits, topics, bytes) {
		return ""
	}
	maxTopics, maxBytes := mqttlog.MaxRetained(limits)
	remedy := "clear some with `holdfast retained clear FILTER`, or raise max_queued_messages and max_queued_mb in [mqtt]; " +
		"if that does not raise the count, give the smallest member more memory"
	if isLowered {
		remedy = "other data on a RAM disk has lowered this limit: " + holder.FreeMemory
	}
	return fmt.Sprintf("there are %d retained messages with %d bytes, and the MQTT broker refuses new retained topics from %d messages or %d bytes on; %s",
		topics, bytes, maxTopics, maxBytes, remedy)
}
