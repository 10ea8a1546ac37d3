package machine

import (
	"holdfast/internal/holder"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/ram"
)

// This file divides Machine.Memory among its holders.

// Memory returns the bytes of the stream itself, and those of its consumers. It costs nothing.
func (s *Stream) Memory() (own, consumers int64) { return s.memory.bytes, s.consumerMemory }

// MemoryOfConsumers returns the bytes of all consumers in Machine.Memory. Uncounted is what the NATS server needs for them
// beyond that. It is no part of the estimate, or a state that has fitted into its budget would exceed it after an upgrade.
func (m *Machine) MemoryOfConsumers() (counted, uncounted int64) {
	return m.memory.ofConsumers, int64(len(m.consumers)) * ram.UncountedConsumerBytes
}

// MemoryOfStreaming returns the bytes of all clients and subscriptions of NATS Streaming.
func (m *Machine) MemoryOfStreaming() int64 { return m.memory.ofStreaming }

// MemoryHolders reports all holders but the filters of MQTT sessions, which the broker knows better. It visits every stream.
func (m *Machine) MemoryHolders(withPayloads bool, add func(holder.Holder)) {
	add(holder.Holder{Kind: holder.Streaming, Bytes: m.memory.ofStreaming})
	for _, a := range m.AccountsWithStreams() {
		configs := holder.Holder{Kind: holder.Streams, Account: a.name}
		for _, s := range a.streams {
			if !s.ServesMQTT() {
				configs.Count++
				configs.Bytes += s.configMemory()
				s.memoryHolders(withPayloads, add)
			}
		}
		add(configs)
		if a.MQTT().IsOpen() {
			m.mqttMemoryHolders(a.MQTT(), withPayloads, add)
		}
	}
}

func (s *Stream) configMemory() int64 { return ram.StreamBytes(s.config, len(s.encoded)) }

func (s *Stream) payloadMemory(withPayloads bool) int64 {
	if withPayloads {
		return int64(s.messages.Bytes())
	}
	return 0
}

func (s *Stream) memoryHolders(withPayloads bool, add func(holder.Holder)) {
	report := func(kind holder.Kind, count, bytes int64) {
		add(holder.Holder{Kind: kind, Account: s.account.name, Stream: s.Name(), Count: count, Bytes: bytes})
	}
	keys := s.messages.Subjects()
	report(holder.Keys, int64(keys.Len()), keys.Memory())
	report(holder.IDs, int64(s.dedup.Len()), s.dedup.Memory())
	rest := s.memory.bytes - s.configMemory() - keys.Memory() - s.dedup.Memory()
	report(holder.Messages, int64(s.messages.Count()), rest+s.payloadMemory(withPayloads))
	consumers := int64(s.ConsumerCount())
	report(holder.Consumers, consumers, s.consumerMemory+consumers*ram.UncountedConsumerBytes)
}

func (m *Machine) mqttMemoryHolders(r *MQTTRegistry, withPayloads bool, add func(holder.Holder)) {
	report := func(kind holder.Kind, count, bytes int64) {
		add(holder.Holder{Kind: kind, Account: r.Account, Count: count, Bytes: bytes})
	}
	used := r.Usage()
	report(holder.Sessions, int64(r.SessionCount()), int64(used.Sessions))
	report(holder.Queued, int64(r.Queued()), int64(used.Queues)+m.byID[r.QueueStream].payloadMemory(withPayloads))
	retained := m.byID[r.RetainedStream]
	topics := int64(r.RetainedCount())
	report(holder.Retained, topics, topics*mqttlog.RetainedMemory+retained.memory.bytes+retained.payloadMemory(withPayloads))
}
