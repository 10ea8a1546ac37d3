// Package workbudget bounds the work of one log entry, so that applying it takes a bounded time.
//
// A Budget holds the work that the current entry has left. The caller resets it for each entry and
// subtracts the cost of each step. Every constant here is part of the meaning of an entry: a change
// needs a new batch version.
package workbudget

import "math"

// Costs in units of work. In addition, each consumer that a step asks or notifies costs one unit.
const (
	Look   = 1 // inspecting one message
	Link   = 4 // linking one message into the chain of its subject
	Remove = 8 // removing one message, or giving up its delivery
)

// Default is the default of Budget.Limit.
const Default = 160_000

const (
	// MinRollup is the work that a rollup may always do. It covers the history of a key, which
	// has at most 64 messages.
	MinRollup = 64 * Remove
	// RollupReach is the number of sequences that one unit of work may search for the next
	// message of a subject.
	RollupReach = 32
)

// Expiry has a budget of its own: ExpirySteps * Expire for each entry. An expired message costs
// Expire, plus one unit for each consumer that wants it.
const (
	ExpirySteps = 4096
	Expire      = 32
)

// A publish can name a filter, either to expect its last sequence or to roll it up. These
// constants bound the number of subjects that an entry inspects for such filters.
const (
	MaxLooks = 2 << 20
	MinLooks = 64 // for one message, even if earlier messages used up MaxLooks
)

// Budget is the work that the current entry has left. The counters may end below 0.
type Budget struct {
	Limit   int // the initial value of Cleanup, Commands and Keys
	Cleanup int // for removing messages in steps, also those that earlier entries left
	// Commands is for the work that the entry's commands do at once. It is separate, so that a
	// backlog of cleanup cannot use it up.
	Commands int
	Looks    int // the remainder of MaxLooks
	Keys     int // messages that consumers with order per key may inspect
}

// Reset gives a new entry its full budget.
func (b *Budget) Reset() {
	b.Cleanup, b.Commands, b.Keys, b.Looks = b.Limit, b.Limit, b.Limit, MaxLooks
}

// LooksAllowed returns how many subjects the next message may inspect. The first message of an
// entry that inspects subjects has no limit.
func (b *Budget) LooksAllowed() int {
	if b.Looks == MaxLooks {
		return math.MaxInt
	}
	return max(b.Looks, MinLooks)
}

// ForRollup returns the work that the next rollup may do at once.
func (b *Budget) ForRollup() int { return max(b.Commands, min(MinRollup, b.Limit)) }

// ForKeys returns how many messages the next search of a consumer with order per key may inspect. It leaves
// some to the other consumers.
func (b *Budget) ForKeys() int { return max(b.Keys/2, min(MinLooks, b.Limit)) }
