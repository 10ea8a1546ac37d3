package archive

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"holdfast/node/internal/recovery/backup"
	"holdfast/node/machine"
	"holdfast/protocol"
	"holdfast/wal"
)

// spaceFactor times the size of a base and its segments must fit into a store that takes all their entries. The node
// needs the rest until its checkpoints have dropped the dead ones.
const spaceFactor = 2

// stateMachine is the part of machine.Machine that tells which entries a restore can leave out.
type stateMachine interface {
	Stored(index uint64)
	Apply(index uint64, data []byte, out *machine.Results) error
	Pass(entry *protocol.Entry)
	Checkpoint() (puts []protocol.Pair, deletes [][]byte)
	Dead(horizon uint64) []uint64
	Stamp() int64
}

func restoreMachine(c *protocol.Checkpoint) (stateMachine, error) {
	return machine.Restore(machine.Options{}, c.Index, c.Horizon, c.Stamp, func(yield func(key, value []byte) error) error {
		for _, pair := range c.Puts {
			if err := yield(pair.Key, pair.Value); err != nil {
				return err
			}
		}
		return nil
	})
}

// condenser applies a log in RAM.
type condenser struct {
	restore func(*protocol.Checkpoint) (stateMachine, error)
	base    *protocol.Checkpoint
	state   stateMachine
	results machine.Results
	last    uint64
}

func (c *condenser) begin(base *protocol.Checkpoint) (err error) {
	c.base, c.last = base, base.Index
	c.state, err = c.restore(base)
	return err
}

func (c *condenser) take(entry *protocol.Entry) error {
	c.last = max(c.last, entry.Index)
	switch {
	case entry.Index <= c.base.Horizon:
		c.state.Stored(entry.Index)
	case entry.Index <= c.base.Index:
	case entry.Kind == protocol.KindBatch:
		return c.state.Apply(entry.Index, entry.Data, &c.results)
	default:
		c.state.Pass(entry)
	}
	return nil
}

// checkpoint returns the wal.Continuation.Checkpoint for the entries so far.
func (c *condenser) checkpoint() *protocol.Checkpoint {
	puts, deletes := c.state.Checkpoint()
	pairs := make(map[string]protocol.Pair)
	for _, pair := range slices.Concat(c.base.Puts, puts) {
		pairs[string(pair.Key)] = pair
	}
	for _, key := range deletes {
		delete(pairs, string(key))
	}
	dead := c.state.Dead(c.last)
	slices.Sort(dead)
	byKey := func(a, b protocol.Pair) int { return bytes.Compare(a.Key, b.Key) }
	return &protocol.Checkpoint{Index: c.last, Stamp: c.state.Stamp(), Puts: slices.SortedFunc(maps.Values(pairs), byKey), Dead: dead}
}

// condense returns the checkpoint of a route's end. It writes nothing.
func (r *Reader) condense(ctx context.Context, m backup.Manifest, way route, until moment) (*protocol.Checkpoint, error) {
	fmt.Fprintln(r.report, "reading the objects twice to save space: only the entries with live messages are written")
	c := &condenser{restore: r.restoreMachine}
	_, err := r.stream(ctx, m, way, until, "applied", func(chunks wal.Chunks, log *replay) error {
		err := wal.ScanSnapshot(chunks, c.begin, c.take)
		for err == nil {
			var entry *protocol.Entry
			entry, err = log.next()
			if err == io.EOF {
				return nil
			}
			if err == nil {
				err = c.take(entry)
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return c.checkpoint(), nil
}
