package outbox

import (
	"cmp"
	"slices"
)

// MaxBytes bounds the RAM of one account's outbox. Further notices are dropped.
const MaxBytes = 64 << 20

// maxPinnedBytes is the size of the messages in an outbox above which it counts as behind.
const maxPinnedBytes = 256 << 20

// Outbox holds the notices of one account whose messages are not stored yet. Only a Set changes it.
type Outbox[K Kind] struct {
	notices      []Notice[K] // ascending by Number
	bytes        int         // the sum of their costs
	messageBytes int64       // of the messages that they refer to
	dropped      uint64      // not replicated
}

// After returns the notices with a higher number, in order. They are valid until the next entry is
// applied, and must not be changed.
func (o *Outbox[K]) After(number uint64) []Notice[K] {
	at, _ := slices.BinarySearchFunc(o.notices, number+1, func(n Notice[K], number uint64) int { return cmp.Compare(n.Number, number) })
	return o.notices[at:]
}

// Behind reports that so many notices wait that the leader should cause no more for now.
func (o *Outbox[K]) Behind() bool { return o.bytes > MaxBytes/4 || o.messageBytes > maxPinnedBytes }

// Bytes returns the RAM of the notices, which is more than a checkpoint needs for them.
func (o *Outbox[K]) Bytes() int64 { return int64(o.bytes) }

// Dropped returns how many notices have not fitted since the machine was created or restored.
func (o *Outbox[K]) Dropped() uint64 { return o.dropped }

// Set is the state that the outboxes of all accounts share. The zero value is ready for use.
type Set[K Kind] struct {
	last uint64 // the number of the last notice
	// pinned counts the notices that refer to each log entry. withheld are the entries that Release
	// has not returned for that reason.
	pinned   map[uint64]int
	withheld []uint64
	changed  bool // since the last checkpoint
	parts    int  // continuation pages in the checkpoint
}

// Last returns the number of the last notice that any outbox got.
func (s *Set[K]) Last() uint64 { return s.last }

// Pins returns how many notices refer to a log entry.
func (s *Set[K]) Pins(entry uint64) int { return s.pinned[entry] }

// Add numbers a notice and appends it to an outbox. It returns false if the outbox is full.
func (s *Set[K]) Add(o *Outbox[K], n *Notice[K]) bool {
	if o.bytes+n.cost() > MaxBytes {
		o.dropped++
		return false
	}
	s.last++
	s.changed, n.Number = true, s.last
	s.insert(o, n)
	return true
}

func (s *Set[K]) insert(o *Outbox[K], n *Notice[K]) {
	o.notices = append(o.notices, *n)
	o.bytes += n.cost()
	o.messageBytes += int64(n.Location.Size)
	if n.Location.Size > 0 {
		if s.pinned == nil {
			s.pinned = make(map[uint64]int)
		}
		s.pinned[n.Location.Index]++
	}
}

// Settle removes the notices with the numbers from first to last. First must be at least 1.
func (s *Set[K]) Settle(o *Outbox[K], first, last uint64) {
	from, to := len(o.notices)-len(o.After(first-1)), len(o.notices)-len(o.After(min(last, s.last)))
	if from >= to {
		return
	}
	for i := range o.notices[from:to] {
		n := &o.notices[from+i]
		o.bytes -= n.cost()
		o.messageBytes -= int64(n.Location.Size)
		if n.Location.Size > 0 {
			if s.pinned[n.Location.Index]--; s.pinned[n.Location.Index] == 0 {
				delete(s.pinned, n.Location.Index)
			}
		}
	}
	switch s.changed = true; {
	case to-from == len(o.notices):
		o.notices = nil
	case from == 0:
		clear(o.notices[:to])
		o.notices = o.notices[to:]
	default:
		o.notices = slices.Delete(o.notices, from, to)
	}
}

// Release takes the entries without live messages, and returns those that may leave the log: the given
// and the withheld entries to which no notice refers.
func (s *Set[K]) Release(dead []uint64) []uint64 {
	if len(s.pinned) == 0 && len(s.withheld) == 0 {
		return dead
	}
	dead, s.withheld = append(dead, s.withheld...), nil
	return slices.DeleteFunc(dead, func(entry uint64) bool {
		pinned := s.pinned[entry] > 0
		if pinned {
			s.withheld = append(s.withheld, entry)
		}
		return pinned
	})
}
