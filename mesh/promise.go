package mesh

import (
	"fmt"
	"slices"

	"holdfast/protocol"
)

// promises knows what this store has promised (rule P3), and whether a grant or an operator lets it
// leave its lineage (rule P4).
type promises struct {
	*env

	// written is the last promise that was handed to the disk. Until local shows it, the store
	// confirms and grants nothing.
	written protocol.Attempt
	writeID uint64
	// discard is true after an operator has discarded this store.
	discard bool
}

// highest returns the highest attempt that this store has promised, even if the write is not durable yet.
func (ps *promises) highest() protocol.Attempt {
	if ps.written.Epoch > ps.local.Promise.Epoch {
		return ps.written
	}
	return ps.local.Promise
}

// unsettled reports whether a promise was handed to the owner, and local does not show it yet.
func (ps *promises) unsettled() bool { return ps.highest() != ps.local.Promise }

// write hands a promise to the disk, gives up the leadership, and returns the ID of the write. Each
// promise has a higher epoch than the one before. The store is frozen at once, before the promise is
// durable. Only granter.promise may call it, because a staged snapshot must go too.
func (ps *promises) write(attempt protocol.Attempt) uint64 {
	if attempt.Epoch <= ps.highest().Epoch {
		panic(fmt.Sprintf("mesh: promise %d after %d", attempt.Epoch, ps.highest().Epoch))
	}
	ps.written = attempt
	ps.writeID++
	ps.effects.Promise, ps.effects.WriteID = &attempt, ps.writeID
	ps.effects.StepDown = true
	ps.effects.Freeze = ps.effects.Freeze || !ps.local.Blank() && attempt.Epoch > ps.local.Lineage.Epoch
	ps.followNobody()
	return ps.writeID
}

// mayLeaveFor reports whether this store may leave for a log with these foundings, whatever that log lacks.
func (ps *promises) mayLeaveFor(foundings []protocol.Founding) bool {
	return ps.discard || ps.grantedAny(foundings)
}

// grantedAny reports whether this store has granted one of the foundings. It compares whole attempts,
// because two attempts may have the same epoch.
func (ps *promises) grantedAny(foundings []protocol.Founding) bool {
	for _, f := range foundings {
		if ps.off.exactAttempt && ps.local.Promise.Epoch >= f.Attempt.Epoch {
			return true
		}
		if f.Attempt.ID != 0 && (f.Attempt == ps.local.Promise || slices.Contains(ps.local.Granted, f.Attempt)) {
			return true
		}
	}
	return false
}

// orderDiscard lifts the leave rule for this store (rule P7).
func (ps *promises) orderDiscard() { ps.discard = true }

func (ps *promises) discarded() bool { return ps.discard }

// expireDiscard cancels a discard if the store is in use again and no snapshot is on offer.
func (ps *promises) expireDiscard() {
	frozen := ps.unsettled() || ps.local.Frozen() // a leader may not have stepped down yet
	if ps.discard && !frozen && ps.leader() != "" && !ps.offered() {
		ps.discard = false
		ps.event(Info, "discard requested by the operator was cancelled: no other lineage is available, and the store is in use", "store", ps.local.Store)
	}
}
