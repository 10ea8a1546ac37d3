package member

import (
	"errors"

	"holdfast/replication"
	"holdfast/wal"
)

// fate is what becomes of a store that a member gives up.
type fate struct {
	// contained: the snapshot that replaces it has every entry that may have been committed.
	contained bool
	// loss is what only this store still holds; nil: nothing that it knows to be committed.
	loss *loss
}

// fateOf judges the store of a life that has ended. The store has to be open, and no write
// may be under way.
func fateOf(l *life) fate {
	var first, commit uint64 // first is the first entry that the cluster does not have
	var diverged *replication.DivergedError
	switch {
	case l.ended == activate:
		status, _ := l.replica.Raft()
		commit = status.Commit
		first = commonPrefix(l.store, l.staged) + 1
		// Within a lineage, entries that conflict with committed ones were never committed:
		// Raft would truncate them.
		if first > l.store.Last() || first > commit && l.activation.Identity.Lineage == l.identity.Lineage {
			return fate{contained: true}
		}
		if l.activation.Discarded {
			return fate{} // the operator knows
		}
	case l.ended == setAside && errors.As(l.cause, &diverged):
		first, commit = diverged.Index, diverged.Commit
	default:
		return fate{}
	}
	if loss, lost := measureLoss(l.store, first, commit, l.options.Alive); lost {
		return fate{loss: &loss}
	}
	return fate{}
}

// activate makes the staged snapshot of the life that ended the current store.
func (m *Member) activate(old *life, meta *wal.Meta, fate fate) error {
	activation := wal.Activation{Identity: old.activation.Identity, Reason: old.activation.Reason, Contained: fate.contained}
	if fate.loss != nil {
		activation.Reason = fate.loss.reason()
	}
	if old.activation.Keep {
		activation.HardState, activation.Promise, activation.Granted, activation.Boot = meta.HardState, meta.Promise, meta.Granted, meta.Boot
		// What it knew to be released may lie beyond what the snapshot has applied.
		activation.HardState.Commit = old.stagedLast
		activation.HardState.Release = min(meta.HardState.Release, old.stagedLast)
	}
	if err := m.options.Dir.Activate(old.staged, activation); err != nil {
		return err
	}
	m.options.Logger.Info("switched to the copy", "purpose", old.activation.Purpose, "store", activation.Identity.Store,
		"lineage", activation.Identity.Lineage, "last", old.stagedLast, "replaced", meta.Identity.Store, "old_store_removed", fate.contained)
	return nil
}
