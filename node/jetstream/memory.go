package jetstream

import (
	"math"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// MemoryBudget bounds the RAM of the replicated state, as machine.Memory estimates it.
//
// Beyond Limit, new messages, streams and consumers are refused with JetStream's errors, and
// mirrors, sources and schedules wait. The first half of Reserve is for commands that leave
// the state about as large as it is, such as overwrites, and all of it for deliveries. Beyond
// that a consumer still gets a few messages at a time, so it can drain its stream. Reads,
// acknowledgements, deletes and purges are never refused.
type MemoryBudget struct {
	Limit, Reserve int64 // bytes
	// Refusing makes the state count as having reached Limit.
	Refusing bool
}

// AdmitMemory sets the budget until the next call. Before the first call there is no bound.
func (q *Queue) AdmitMemory(budget MemoryBudget) {
	q.memory = memoryGate{budget: budget, limited: true}
}

// memoryGate decides whether a command fits into the MemoryBudget, beside the state and the
// commands of all accounts that are not applied yet. Each batch remembers what was charged
// for it, which is the worst case; once it is applied, the machine's estimate takes over.
type memoryGate struct {
	budget  MemoryBudget
	limited bool
	free    int64  // bytes up to the limit; negative: the reserve is in use
	counted uint64 // one more than the applied index at which free was counted; 0: not yet
}

// reserveHalves is how many halves of the reserve a command may use.
type reserveHalves int64

const (
	forGrowth reserveHalves = iota
	forReplacing
	forDelivering
	forGivingUp // beyond the reserve; see deliveries
)

// available is how many bytes a kind of command may add. It can be negative.
func (g *memoryGate) available(d *Door, halves reserveHalves) int64 {
	if !g.limited {
		return math.MaxInt64
	}
	if applied := d.machine.Applied(); g.counted != applied+1 {
		g.counted, g.free = applied+1, g.budget.Limit-d.machine.Memory()
		if g.budget.Refusing {
			g.free = min(g.free, 0)
		}
		for _, other := range d.queue.doors {
			g.free -= unappliedMemory(&other.batches, applied)
		}
	}
	return g.free + g.budget.Reserve/2*int64(halves)
}

// unappliedMemory is what was charged for the batches that the machine has not applied.
func unappliedMemory(b *batches, applied uint64) int64 {
	if b.builder.Slots() == 0 { // what was charged was refused for another reason
		b.open.memory = 0
	}
	bytes := b.open.memory
	for _, p := range b.closed {
		bytes += p.memory
	}
	for _, p := range b.flying {
		if p.index > applied {
			bytes += p.memory
		}
	}
	return bytes
}

// full reports that the state may not grow.
func (g *memoryGate) full(d *Door) bool { return g.available(d, forGrowth) <= 0 }

// charge counts a command of the open batch.
func (g *memoryGate) charge(d *Door, bytes int64) {
	g.free -= bytes
	d.batches.open.memory += bytes
}

// take charges for a command if it fits.
func (g *memoryGate) take(d *Door, bytes int64, halves reserveHalves) bool {
	if bytes > 0 && bytes > g.available(d, halves) {
		return false
	}
	g.charge(d, bytes)
	return true
}

func messageMemory(s *machine.Stream, subject, header []byte) int64 {
	return machine.MessageMemory(len(subject), len(header), s.ConsumerCount())
}

// takeMessage is take for a message, with the subject under which it is stored.
func (g *memoryGate) takeMessage(d *Door, s *machine.Stream, subject, header []byte) bool {
	bytes := messageMemory(s, subject, header)
	return g.take(d, bytes, forGrowth) || machine.Replaces(s, subject, header) && g.take(d, bytes, forReplacing)
}

// takePublish is take for a client's message. An atomic batch is decided as a whole, at its
// commit.
func (g *memoryGate) takePublish(d *Door, s *machine.Stream, m *Message) bool {
	if !g.limited || len(batchID(s, m.Header)) > 0 && ingestSubject(m) == nil {
		return true
	}
	subject := m.Subject
	if st := d.streamOf(s); st != nil {
		subject = st.transforms.storedSubject(subject)
	}
	return g.takeMessage(d, s, subject, m.Header)
}

// fitsBatch reports whether an atomic batch fits, and what to charge for it.
func (g *memoryGate) fitsBatch(d *Door, s *machine.Stream, b *staged) (bytes int64, fits bool) {
	halves := forReplacing
	for i := range b.messages {
		subject, header, _ := b.message(i)
		subject = b.of.transforms.storedSubject(subject)
		bytes += messageMemory(s, subject, header)
		if halves == forReplacing && !machine.Replaces(s, subject, header) {
			halves = forGrowth
		}
	}
	return bytes, bytes <= g.available(d, halves)
}

// takeConsumer is take for a consumer that is created or updated. The reserve is open to two
// kinds of new consumers: those with which clients merely read (ordered consumers, watchers of
// keys, downloads of objects), and the first one of a work queue, which frees memory.
func (g *memoryGate) takeConsumer(d *Door, s *machine.Stream, config *server.ConsumerConfig) bool {
	name, halves := config.Durable, forGrowth
	if name == "" {
		name = config.Name
	}
	reads := config.Durable == "" && config.AckPolicy == server.AckNone
	if reads || s.Config().Retention == server.WorkQueuePolicy && s.ConsumerCount() == 0 || s.Consumer(name) != nil {
		halves = forReplacing
	}
	return g.take(d, machine.ConsumerMemory(s, name, config), halves)
}

// decodedShare is how many bytes of memory a byte of a consumer's backup takes while it is decoded.
const decodedShare = 4

// restoredConsumerMemory is what a consumer of a backup, or one part of it, adds.
func restoredConsumerMemory(s *machine.Stream, config *server.ConsumerConfig, state *server.ConsumerState) int64 {
	return machine.ConsumerMemory(s, config.Name, config) + int64(len(state.Pending)+len(state.Redelivered))*machine.DeliveryMemory
}

// takeDeliveries is take for so many new deliveries of a consumer.
func (g *memoryGate) takeDeliveries(d *Door, c *consumer, messages int) bool {
	return c.config().AckPolicy == server.AckNone || g.take(d, int64(messages)*machine.DeliveryMemory, forDelivering)
}

// memoryRetry is when a consumer that got nothing for lack of memory is looked at again,
// unless an acknowledgement comes before.
const memoryRetry = int64(time.Second)

// deliveries returns how many of the wanted messages a consumer may be given, and charges for
// them. When the reserve is used up, it gets redeliveries and a small window of new messages.
// Messages that it lets run into MaxDeliver would make the state grow without end, so far
// beyond the reserve they close that window.
func (g *memoryGate) deliveries(d *Door, c *consumer, wanted int) int {
	if g.takeDeliveries(d, c, wanted) {
		return wanted
	}
	again := c.machine.Redeliveries(d.nextStamp(d.node.Now()))
	fresh := min(max(wanted-again, 0), int(max(g.available(d, forDelivering), 0)/machine.DeliveryMemory))
	g.charge(d, int64(fresh)*machine.DeliveryMemory)
	return min(wanted, again+max(fresh, machine.SpareDeliveries(c.machine, g.available(d, forGivingUp) < 0)))
}
