package keyorder

import (
	"math"

	"holdfast/internal/heap"
	"holdfast/node/machine/internal/ram"
)

// key is the state of a key that is held or has waiting messages.
type key struct {
	name string
	// holds counts the messages that hold the key. It exceeds 1 only for deliveries that were made
	// without keys, or if dead letters were turned on after several messages were given up.
	holds   int
	holder  uint64 // the oldest of these messages
	waiting uint64
	// next is at or below the first waiting message, and above all delivered messages of the key.
	next  uint64
	found bool // next is the first waiting message

	queue           *queue // nil unless messages wait
	position        heap.Position
	blockedPosition heap.Position
}

// queue has keys by the sequence of their next message.
type queue = heap.Heap[*key]

func (k *key) Before(other *key) bool   { return k.next < other.next }
func (k *key) Position() *heap.Position { return &k.position }

// blockedKey orders the keys that are held while messages wait for them, by the age of their holders.
type blockedKey key

func (k *blockedKey) Before(other *blockedKey) bool { return k.holder < other.holder }
func (k *blockedKey) Position() *heap.Position      { return &k.blockedPosition }

// Keys is the keys of one consumer.
type Keys struct {
	rule    Rule
	byName  map[string]*key
	holders map[uint64]*key // by the sequence of a message that holds the key
	waiting uint64          // the sum over all keys

	// Each key with waiting messages is in one of these.
	ready     queue // free, and its next message is found
	searching queue // free, and its next message is not found
	held      queue // held, and its next message is found
	deferred  queue // held, and its next message is left to the search for a free key

	blocked heap.Heap[*blockedKey] // the keys of held and deferred

	// passed caches the key of the subject that was passed last, because a stuck key may have most messages.
	passed        *key
	passedSubject string

	buffer                []byte
	nameBytes             int64
	peakKeys, peakHolders int // see ram.Shrunk
}

// New returns keys that are all free.
func New(rule Rule) *Keys { return &Keys{rule: rule} }

// Rule returns the rule of the keys. ks may be nil.
func (ks *Keys) Rule() Rule {
	if ks == nil {
		return None
	}
	return ks.rule
}

// Name returns the key of a subject.
func (ks *Keys) Name(subject string) string {
	if ks.rule == WholeSubject {
		return subject
	}
	ks.buffer = ks.rule.appendTokens(ks.buffer[:0], subject)
	return string(ks.buffer)
}

// find returns the state of a subject's key, or nil. It does not allocate.
func (ks *Keys) find(subject string) *key {
	switch {
	case subject == ks.passedSubject && ks.passed != nil:
		return ks.passed
	case ks.rule == WholeSubject:
		return ks.byName[subject]
	}
	ks.buffer = ks.rule.appendTokens(ks.buffer[:0], subject)
	return ks.byName[string(ks.buffer)]
}

func (ks *Keys) add(name string) *key {
	k := &key{name: name}
	ram.SetIn(&ks.byName, name, k)
	ks.nameBytes += ram.TextBytes(len(name))
	return k
}

// update moves a key that has changed to its queue, or forgets it.
func (ks *Keys) update(k *key) {
	if k.queue != nil {
		k.queue.Remove(k)
	}
	if k.holds > 0 && k.waiting > 0 {
		ks.blocked.Put((*blockedKey)(k))
	} else {
		ks.blocked.Remove((*blockedKey)(k))
	}
	switch free := k.holds == 0; {
	case k.waiting == 0:
		if k.queue = nil; free {
			delete(ks.byName, k.name)
			ks.passed = nil
			ks.nameBytes -= ram.TextBytes(len(k.name))
		}
		return
	case free && k.found:
		k.queue = &ks.ready
	case free:
		k.queue = &ks.searching
	case k.found:
		k.queue = &ks.held
	default:
		k.queue = &ks.deferred
	}
	k.queue.Put(k)
}

// Hold makes a delivered message hold its key. If the message has waited, it stops waiting.
func (ks *Keys) Hold(seq uint64, subject string) {
	k := ks.find(subject)
	if k == nil {
		k = ks.add(ks.Name(subject))
	}
	if k.waits(seq) {
		ks.endWait(k, seq)
	}
	if k.holds == 0 || seq < k.holder {
		k.holder = seq
	}
	k.holds++
	ram.SetIn(&ks.holders, seq, k)
	ks.update(k)
}

// Release ends the hold of a message, if it has one.
func (ks *Keys) Release(seq uint64) {
	k := ks.holders[seq]
	if k == nil {
		return
	}
	delete(ks.holders, seq)
	k.holds--
	if k.holds > 0 && seq == k.holder {
		k.holder = ks.oldestHolder(k)
	}
	ks.update(k)
}

// oldestHolder visits all holds. Only the rare key with several holders needs it.
func (ks *Keys) oldestHolder(k *key) uint64 {
	oldest := uint64(math.MaxUint64)
	for seq, held := range ks.holders { // the order has no effect
		if held == k {
			oldest = min(oldest, seq)
		}
	}
	return oldest
}

// ReleaseAll ends all holds.
func (ks *Keys) ReleaseAll() {
	for _, k := range ks.holders { // the order has no effect
		if k.holds > 0 {
			k.holds = 0
			ks.update(k)
		}
	}
	clear(ks.holders)
}

// Busy reports whether a new message of the subject has to wait.
func (ks *Keys) Busy(subject string) bool { return ks.find(subject) != nil }

// Waits reports whether a message waits. It must be below the cursor, and match the consumer's filters.
func (ks *Keys) Waits(seq uint64, subject string) bool { return ks.find(subject).waits(seq) }

func (k *key) waits(seq uint64) bool { return k != nil && k.waiting > 0 && seq >= k.next }

// Remove notes that the stream has removed a message that Waits.
func (ks *Keys) Remove(seq uint64, subject string) {
	k := ks.find(subject)
	ks.endWait(k, seq)
	ks.update(k)
}

func (ks *Keys) endWait(k *key, seq uint64) {
	ks.waiting--
	if k.waiting--; seq == k.next {
		k.next, k.found = seq+1, false
	}
}

// Waiting returns the number of waiting messages. ks may be nil.
func (ks *Keys) Waiting() uint64 {
	if ks == nil {
		return 0
	}
	return ks.waiting
}

// WaitingFrom returns a sequence below which no message waits. It reports false if none waits.
func (ks *Keys) WaitingFrom() (seq uint64, ok bool) {
	for _, q := range [...]queue{ks.ready, ks.searching, ks.held, ks.deferred} {
		if len(q) > 0 && (!ok || q[0].next < seq) {
			seq, ok = q[0].next, true
		}
	}
	return seq, ok
}

// Ready returns the number of waiting messages that can be delivered now, and the oldest of them.
func (ks *Keys) Ready() (count int, first uint64) {
	if len(ks.ready) == 0 {
		return 0, 0
	}
	return len(ks.ready), ks.ready[0].next
}

// EachReady visits the Ready messages, oldest first. It returns false if visit did. visit must not use ks.
func (ks *Keys) EachReady(visit func(seq uint64) bool) bool {
	var visited []*key
	more := true
	for more && len(ks.ready) > 0 {
		k := ks.ready.Pop()
		visited, more = append(visited, k), visit(k.next)
	}
	for _, k := range visited {
		ks.ready.Put(k)
	}
	return more
}

// Blocked returns the number of keys that are held while messages wait for them.
func (ks *Keys) Blocked() int { return len(ks.blocked) }

// OldestBlocked returns the blocked key that the oldest message holds, that message, and the number of
// messages behind it. Blocked must be above 0.
func (ks *Keys) OldestBlocked() (name string, holder, waiting uint64) {
	k := ks.blocked[0]
	return k.name, k.holder, k.waiting
}

// Measure frees memory that the keys no longer need, and returns their estimated RAM in bytes. ks may be nil.
func (ks *Keys) Measure() int64 {
	if ks == nil {
		return 0
	}
	ks.byName, ks.holders = ram.Shrunk(ks.byName, &ks.peakKeys), ram.Shrunk(ks.holders, &ks.peakHolders)
	queued := cap(ks.ready) + cap(ks.searching) + cap(ks.held) + cap(ks.deferred) + cap(ks.blocked)
	return int64(ks.peakKeys*ram.OrderKeyBytes+ks.peakHolders*ram.HolderBytes+8*queued) + ks.nameBytes
}
