package frontend

import (
	"holdfast/internal/holder"
	"holdfast/node/machine"
)

// The rule: when memory runs short, the largest holder stops first.
//
// A holder may exceed the threshold of a Purpose by its credit, which is MemoryBudget.Credit less the bytes that it holds. So one
// holder takes at most half of the credit that is left. With 512 MiB, these are the thresholds beyond the limit:
//
//	 0 MiB   a large stream, or a large client
//	20 MiB   the end of the reserve
//	30 MiB   a new client, beside many others
//	40 MiB   a small stream
//	50 MiB   overwrites
//	60 MiB   the deliveries of a few consumers
//
// The methods of this file return the Admission of one holder. A plain Admission has no credit.

// holding is the part of an Admission that depends on the holder, in bytes.
type holding struct {
	credit int64
	// floor is the least threshold, and own lowers the threshold. Both are 0 unless the holder is a client.
	floor, own int64
}

// threshold returns by how many bytes the state may exceed the limit.
func (h holding) threshold(purpose Purpose, reserve int64) int64 {
	return max(max(reserve/2*int64(purpose)+h.credit, h.floor)-h.own, 0)
}

// ForHolder is for a holder of so many bytes.
func (a Admission) ForHolder(bytes int64) Admission {
	a.holding = holding{credit: max(a.queue.memory.budget.Credit-bytes, 0)}
	return a
}

// WithFullCredit is for commands that add no state, and for the consequences of a message that is acknowledged already.
func (a Admission) WithFullCredit() Admission { return a.ForHolder(0) }

// ForStream is for the messages of a stream.
func (a Admission) ForStream(s *machine.Stream) Admission { return a.ForHolder(a.HeldBy(s)) }

// HeldBy returns the bytes of a stream without its consumers.
func (a Admission) HeldBy(s *machine.Stream) int64 {
	bytes, _ := s.Memory()
	if a.queue.memory.budget.StoreInRAM {
		_, stored := s.Size()
		bytes += int64(stored)
	}
	return bytes
}

// StopsQueues reports whether an account's MQTT queues must leave the rest of a store in RAM to the small holders.
// Unlike a large stream they get half of the credit, because nobody knows yet whether a message will displace an old one.
func (a Admission) StopsQueues(r *machine.MQTTRegistry) bool {
	budget := &a.queue.memory.budget
	if !budget.StoreInRAM || !r.IsOpen() {
		return false
	}
	areLarge := a.HeldBy(a.batcher.options.Machine.StreamOf(r.QueueStream)) > budget.Credit
	return areLarge && a.ForHolder(budget.Credit/2).MemoryFull()
}

// ForNewStream is for the configuration of a stream. All streams are one holder, because each new one is small.
func (a Admission) ForNewStream() Admission {
	const usualBytes = 7 << 10
	return a.ForHolder(int64(a.batcher.options.Machine.StreamCount()) * usualBytes)
}

// ForClient is for one of many holders that a program can create without end, such as connections. They share one credit. But a
// small client gets in beside those that have used it up, and a large client gets nothing of the reserve.
func (a Admission) ForClient(bytesOfAll, ownBytes int64) Admission {
	a = a.ForHolder(bytesOfAll)
	if budget := &a.queue.memory.budget; budget.Credit > 0 {
		a.holding.floor = min((budget.Reserve+budget.Credit)/2, budget.Credit)
		a.holding.own = ownBytes
	}
	return a
}

// ForReader is ForClient for the connections and watchers of ChargeReaders.
func (a Admission) ForReader(ownBytes int64) Admission {
	return a.ForClient(a.queue.memory.readers, ownBytes)
}

// ForWatchers is for the watchers of a stream.
func (a Admission) ForWatchers(s *machine.Stream) Admission {
	return a.ForReader(a.queue.memory.watchers[s.Incarnation()].bytes)
}

// ForConsumers is for a new or changed consumer of a stream.
func (a Admission) ForConsumers(s *machine.Stream) Admission {
	ofAll, _ := a.batcher.options.Machine.MemoryOfConsumers()
	_, own := s.Memory()
	return a.ForClient(ofAll, own)
}

// ForStreaming is for the clients and subscriptions of NATS Streaming.
func (a Admission) ForStreaming() Admission {
	return a.ForHolder(a.batcher.options.Machine.MemoryOfStreaming())
}

// ConsumerSurcharge returns the bytes that must be free for a new consumer, beyond its own. They stand for the memory of all
// consumers that the estimate leaves out. A site with a few thousand consumers has none.
func (a Admission) ConsumerSurcharge() int64 {
	return consumerSurcharge(a.queue, a.batcher.options.Machine)
}

func consumerSurcharge(q *Queue, m *machine.Machine) int64 {
	_, uncounted := m.MemoryOfConsumers()
	return max(uncounted-q.memory.budget.Reserve, 0)
}

// watchers are those of one stream, at all members.
type watchers struct{ count, bytes int64 }

// ChargeWatchers is ChargeReaders for the readers of a stream. Negative values release them.
func (a Admission) ChargeWatchers(stream machine.Incarnation, count, bytes int64) {
	a.ChargeReaders(bytes)
	g := &a.queue.memory
	if g.watchers == nil {
		g.watchers = map[machine.Incarnation]watchers{}
	}
	w := g.watchers[stream]
	g.watchers[stream] = watchers{count: w.count + count, bytes: w.bytes + bytes}
	if w.count+count == 0 {
		delete(g.watchers, stream)
	}
}

// MemoryHolders reports the holders of the state, and the watchers. It returns Admission.ConsumerSurcharge.
func MemoryHolders(q *Queue, m *machine.Machine, add func(holder.Holder)) (surcharge int64) {
	m.MemoryHolders(q.memory.budget.StoreInRAM, add)
	for stream, w := range q.memory.watchers {
		if s := m.StreamOf(stream); s != nil {
			add(holder.Holder{Kind: holder.Watchers, Account: s.Account().Name(), Stream: s.Name(), Count: w.count, Bytes: w.bytes})
		}
	}
	return consumerSurcharge(q, m)
}
