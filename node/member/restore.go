package member

import (
	"errors"
	"fmt"

	"holdfast/mesh"
	"holdfast/node/machine"
	"holdfast/node/member/internal/repair"
	"holdfast/node/member/internal/tick"
	"holdfast/node/replica"
	"holdfast/protocol"
	"holdfast/replication"
	"holdfast/wal"
)

// The periods of the replica, in ticks.
const (
	electionTicks  = 25 // 500 ms, randomized up to twice that
	heartbeatTicks = 5  // 100 ms
	retryTicks     = 10
	reportTicks    = 500  // 10 s
	adviseTicks    = 1500 // 30 s
	startTicks     = 150  // 3 s, for which an election waits for all members after a start
	listenTicks    = 100  // 2 s, for which blank members listen for a former member with data
	offlineTicks   = 3000 // 60 s, for which a blank member waits for its network before it listens
)

// Bounds of the replication pipeline, in bytes.
const (
	maxAppendBytes   = 1 << 20
	maxInflightBytes = 8 << 20
	maxReleaseBytes  = 4 << 20
)

// aliveEvery is how many rows and indices are read between two calls of Options.Alive.
const aliveEvery = 1000

// restore builds the state machine and the replica from the store. The first election waits for
// all members for up to waitTicks.
func (s *session) restore(heard *mesh.Heard, waitTicks int, archive mesh.Archive) (err error) {
	o, meta := s.options, s.store.Meta()
	if s.machine, err = restoreMachine(s.store, o.SettleWork, o.Alive); err != nil {
		return err
	}
	changes, logged, err := readTail(s.store, meta.CheckpointIndex, o.Alive)
	if err != nil {
		return err
	}
	s.level = s.newLevelKeeper(logged)
	s.log = &repair.Log{Log: s.store}
	s.replica, err = replica.New(replica.Options{
		Member:   o.Name,
		Members:  o.Members,
		Leaving:  o.Leaving,
		Continue: o.Continue,
		State: replica.State{
			Identity: meta.Identity, Boot: meta.Boot, HardState: meta.HardState,
			Promise: meta.Promise, Granted: meta.Granted, Replaced: meta.Replaced, Applied: meta.CheckpointIndex,
			Configuration: meta.Configuration, Epoch: meta.Epoch, Foundings: meta.Foundings,
			Landmarks: changes,
		},
		Log:           s.log,
		ElectionTicks: electionTicks, HeartbeatTicks: heartbeatTicks,
		RetryTicks: retryTicks, ReportTicks: reportTicks, AdviseTicks: adviseTicks, SecondTicks: int(tick.PerSecond),
		MaxAppendBytes: maxAppendBytes, MaxInflightBytes: maxInflightBytes, MaxReleaseBytes: maxReleaseBytes,
		FeedBytes:  o.FeedBytes,
		Random:     o.random(),
		Heard:      heard,
		Archive:    archive,
		Record:     s.record(),
		StartTicks: waitTicks, ListenTicks: listenTicks, ListenAlone: o.Reachable != nil, Clock: o.Now,
	})
	if errors.Is(err, replication.ErrRegressed) {
		return &wal.DamageError{Path: s.store.Path(), What: "it has lost data", Err: err}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return nil
}

// restoreMachine reads the state machine from the checkpoint. It calls alive now and then.
func restoreMachine(store *wal.Store, settleWork int, alive func()) (*machine.Machine, error) {
	meta := store.Meta()
	read := 0
	count := func() {
		if read++; read%aliveEvery == 0 {
			alive()
		}
	}
	pairs := func(yield func(key, value []byte) error) error {
		return store.LoadCheckpoint(func(key, value []byte) error {
			count()
			return yield(key, value)
		})
	}
	m, err := machine.Restore(machine.Options{SettleWork: settleWork}, meta.CheckpointIndex, meta.Horizon, meta.Stamp, pairs)
	if err == nil {
		err = store.Indices(1, meta.Horizon+1, func(index uint64) error {
			count()
			m.Stored(index)
			return nil
		})
	}
	if err == nil {
		err = m.RestoreSurplus(func(index uint64) (int, error) {
			count()
			return store.EntryBytes(index)
		})
	}
	switch {
	case err == nil:
		return m, nil
	case isCorruption(err):
		return nil, err
	}
	return nil, fmt.Errorf("%w: restore the state machine from the checkpoint at %d: %w", ErrUnreadable, meta.CheckpointIndex, err)
}

// readTail reads the entries above the checkpoint. It returns those that change the configuration, the
// epoch or the lineage, and the highest level of all. It calls alive now and then.
func readTail(store *wal.Store, checkpoint uint64, alive func()) (found []protocol.Entry, level int, err error) {
	for next := checkpoint + 1; next <= store.Last(); {
		entries, err := store.Entries(next, store.Last()+1, maxReleaseBytes)
		if err != nil {
			return nil, 0, fmt.Errorf("read the log from %d: %w", next, err)
		}
		for _, entry := range entries {
			level = max(level, entry.Level())
			if entry.Kind != protocol.KindBatch && entry.Kind != protocol.KindNoop {
				found = append(found, entry)
			}
		}
		next = entries[len(entries)-1].Index + 1
		alive()
	}
	return found, level, nil
}
