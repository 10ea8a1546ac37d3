package member

import (
	"errors"
	"slices"

	"holdfast/node/member/internal/quarantine"
	"holdfast/node/member/internal/repair"
	"holdfast/node/member/internal/transfer"
	"holdfast/replication"
	"holdfast/wal"
)

// nextSession closes the session that has ended, deals with its store, and begins the next session.
func (m *Member) nextSession() error {
	old := m.session
	meta := old.store.Meta()
	if old.replica.Outlived() {
		m.outlived = old.identity.Store
	}
	fate, err := old.close()
	if isCorruption(err) && (old.ended == endReopen || old.ended == endReattach) {
		old.ended, old.cause = endQuarantine, err
	}
	switch {
	case old.ended == endInstall:
		if err == nil || isCorruption(err) { // the snapshot also replaces a corrupt store
			err = m.installSnapshot(old, &meta, fate)
		}
	case old.ended == endRestore:
		err = m.foundOnArchive(old)
	case old.ended == endQuarantine && fate.loss != nil:
		err = m.quarantine.AddLoss(fate.loss)
	case old.ended == endQuarantine:
		err = m.quarantine.Add(old.cause.Error())
	case old.ended == endReattach:
		err = m.reattach(old)
	default:
		err = nil // opening the store again shows whether it is usable
	}
	if err != nil {
		return err
	}
	old.releaseState()
	if err = m.openSession(); err == nil && old.ended == endInstall {
		m.session.repairer.Installed(fate.rescued)
	}
	return err
}

// fate decides what happens to a store that a member gives up.
type fate struct {
	// contained is true if the snapshot that replaces the store has every entry that may have been
	// committed. Only then is the store removed instead of quarantined.
	contained bool
	// loss describes the committed entries that only this store still holds. It is nil if the
	// store knows of none.
	loss *quarantine.Loss
	// rescued are bytes that the store can read, and that are holes in the snapshot.
	rescued []wal.Part
	// lastCopy is true if the store may have messages that are in holes of the snapshot.
	lastCopy bool
}

// judgeStore returns the fate of the store of a session that has ended. The store must be open,
// and no write may be in flight.
func (s *session) judgeStore() fate {
	f := s.judgeLog()
	if s.ended == endInstall { // equal logs do not mean equal bytes: the store may have the last good copy
		snapshot, _ := s.receiver.Staged()
		holes, common := snapshot.Holes(), transfer.CommonPrefix(s.store, snapshot)
		var err error
		f.rescued, err = repair.Rescue(s.store, holes, common)
		// Compaction may have moved a message of the store into an entry that the store does not have.
		moved := common > 0 && slices.ContainsFunc(holes, func(h wal.Hole) bool { return h.Index > common })
		f.lastCopy = len(f.rescued) > 0 || err != nil || moved
		f.contained = f.contained && !f.lastCopy
	}
	return f
}

// judgeLog is judgeStore by the positions of the entries alone.
func (s *session) judgeLog() fate {
	var first, commit uint64 // first is the first entry that the cluster does not have
	var diverged *replication.DivergedError
	switch {
	case s.ended == endInstall:
		status, _ := s.replica.Raft()
		snapshot, _ := s.receiver.Staged()
		first, commit = transfer.CommonPrefix(s.store, snapshot)+1, status.Commit
		// Within a lineage, entries that conflict with committed ones were never committed:
		// Raft would truncate them.
		if first > s.store.Last() || first > commit && s.activation.Identity.Lineage == s.identity.Lineage {
			return fate{contained: true}
		}
		if s.activation.Discarded {
			return fate{} // the operator knows
		}
	case s.ended == endQuarantine && errors.As(s.cause, &diverged):
		first, commit = diverged.Index, diverged.Commit
	default:
		return fate{}
	}
	if loss, lost := quarantine.MeasureLoss(s.store, first, commit, s.options.Alive); lost {
		return fate{loss: &loss}
	}
	return fate{}
}

// installSnapshot makes the snapshot that the old session received the current store.
func (m *Member) installSnapshot(old *session, meta *wal.Meta, fate fate) error {
	snapshot, last := old.receiver.Staged()
	activation := wal.Activation{Identity: old.activation.Identity, Reason: old.activation.Reason, Contained: fate.contained}
	if fate.loss != nil {
		activation.Reason = fate.loss.Reason()
	} else if fate.lastCopy {
		activation.Reason += "; it may have good copies of messages that were corrupt in the snapshot"
	}
	if old.activation.Keep {
		activation.HardState, activation.Promise, activation.Granted, activation.Boot = meta.HardState, meta.Promise, meta.Granted, meta.Boot
		// The old release index may lie beyond the end of the snapshot.
		activation.HardState.Commit = last
		activation.HardState.Release = min(meta.HardState.Release, last)
	}
	if err := m.options.Dir.Activate(snapshot, activation); err != nil {
		return err
	}
	m.options.Logger.Info("snapshot installed", "purpose", old.activation.Purpose, "store", activation.Identity.Store,
		"lineage", activation.Identity.Lineage, "last", last, "replaced", meta.Identity.Store, "old_store_removed", fate.contained)
	return nil
}

// reattach writes the store's file again after somebody removed it under the running node.
func (m *Member) reattach(old *session) error {
	who := []any{"member", m.options.Name, "store", old.identity.Store, "lineage", old.identity.Lineage, "file", old.store.Path()}
	m.options.Logger.Error("the store file was removed while the node was running; restoring it from the open file descriptor",
		append(who, "error", old.cause)...)
	if err := m.options.Dir.Reattach(); err != nil {
		return err
	}
	m.options.Logger.Info("store file restored", who...)
	return nil
}
