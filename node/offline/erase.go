package offline

import (
	"errors"
	"fmt"
	"slices"

	"holdfast/internal/feature"
	"holdfast/node/machine"
	"holdfast/protocol"
	"holdfast/wal"
)

// dropErased drops the dead entries with erased messages from a stopped store. It reports whether erased messages remain.
// Only a leader can move live messages out of an entry, because that adds to the log.
func (a Access) dropErased(directory string) (remain bool, err error) {
	if level, hasData := wal.StoreLevel(directory); !hasData || level < feature.Erasures {
		return false, nil
	}
	owner, err := wal.OwnerOf(directory)
	if err != nil {
		return false, err
	}
	keys, err := a.Keys.Unchanged(directory)
	if err != nil {
		return false, err
	}
	dir, err := wal.OpenDir(directory, owner, wal.Options{Keys: keys})
	if err != nil {
		return false, err
	}
	store, err := dir.Open()
	if err != nil {
		return false, errors.Join(err, dir.Close())
	}
	remain, err = dropErasedFrom(store)
	return remain, errors.Join(err, store.Close(), dir.Close())
}

func dropErasedFrom(store *wal.Store) (remain bool, err error) {
	meta := store.Meta()
	m, err := machine.Restore(machine.Options{}, meta.CheckpointIndex, meta.Horizon, meta.Stamp, store.LoadCheckpoint)
	if err != nil {
		return false, fmt.Errorf("read the checkpoint: %w", err)
	}
	dropped := m.SweepErasures()
	if count, highest := m.Erasures(); count > 0 {
		if err := dropDead(store, m, max(meta.Horizon, highest)); err != nil {
			return false, fmt.Errorf("drop the erased messages: %w", err)
		}
	}
	// After a crash, the log has entries behind the checkpoint.
	var results machine.Results
	err = store.EachEntry(meta.CheckpointIndex+1, store.Last()+1, func(e *protocol.Entry) error {
		if e.Kind == protocol.KindBatch {
			return m.Apply(e.Index, e.Data, &results)
		}
		m.Pass(e)
		return nil
	})
	count, _ := m.Erasures()
	return count > dropped, err
}

// dropDead repeats the checkpoint from which m was restored with another horizon, and drops the dead entries up to there.
func dropDead(store *wal.Store, m *machine.Machine, horizon uint64) error {
	meta := store.Meta()
	err := store.Indices(1, meta.Horizon+1, func(index uint64) error {
		m.Stored(index)
		return nil
	})
	if err != nil {
		return err
	}
	c := &protocol.Checkpoint{Index: meta.CheckpointIndex, Horizon: horizon, Stamp: meta.Stamp,
		Configuration: meta.Configuration, Epoch: meta.Epoch, Foundings: meta.Foundings}
	c.Puts, c.Deletes = m.Checkpoint()
	c.Dead = m.Dead(horizon)
	slices.Sort(c.Dead)
	err = store.Commit(&protocol.Write{Checkpoint: c})
	for err == nil && len(store.Dying()) > 0 {
		err = store.Commit(&protocol.Write{Drop: true})
	}
	return err
}
