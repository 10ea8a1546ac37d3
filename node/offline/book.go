package offline

import (
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/protocol"
	"holdfast/wal"
)

// book is a store file that is being read.
type book struct {
	*wal.Salvage
	// machine is the state after the last entry that it has applied; nil: the checkpoint
	// is damaged, so that nobody can tell which messages live, and under which numbers.
	machine *machine.Machine
	why     error // why machine is nil, or has not applied the whole log
	entries int   // that are right
	damaged []gap
}

// gap is what of the log is damaged or missing: one entry, or several in a row.
type gap struct {
	from, to uint64
	err      error
}

// open checks every byte of the log and the checkpoint of a store file.
func open(salvage *wal.Salvage, err error) (*book, error) {
	if err != nil {
		return nil, err
	}
	b := &book{Salvage: salvage}
	meta, known := salvage.Meta()
	next := meta.Horizon + 1 // all entries from here to the last one have to be there
	if !known {
		next = salvage.Last() + 1 // those that are not there may have left the log
	}
	pass := func(index uint64) {
		if index = min(index, salvage.Last()+1); next < index {
			b.damaged = append(b.damaged, gap{next, index - 1, fmt.Errorf("entries %d to %d are missing", next, index-1)})
		}
		next = max(next, index+1)
	}
	err = salvage.Indices(func(index uint64) error {
		pass(index)
		if _, err := salvage.Entry(index); err != nil {
			b.damaged = append(b.damaged, gap{index, index, err})
		} else {
			b.entries++
		}
		return nil
	})
	if err != nil {
		return nil, errors.Join(err, salvage.Close())
	}
	pass(salvage.Last() + 1)
	b.why = b.restore(salvage.Last())
	return b, nil
}

// restore reads the checkpoint and applies the log above it up to last, or to what is
// damaged: all of it, also what may not have been committed. It is better to show too much.
func (b *book) restore(last uint64) error {
	b.machine = nil
	meta, ok := b.Meta()
	if !ok {
		return errors.New("the records that say where the log ends are corrupt")
	}
	whole := false
	m, err := machine.Restore(machine.Options{}, meta.CheckpointIndex, meta.Horizon, meta.Stamp, func(yield func(key, value []byte) error) (err error) {
		whole, err = b.Pairs(yield)
		return err
	})
	if err != nil {
		return err
	}
	if !whole {
		return errors.New("the checkpoint has lost pages")
	}
	var results machine.Results
	for index := meta.CheckpointIndex + 1; index <= last; index++ {
		entry, err := b.Entry(index)
		if err != nil {
			b.machine = m
			return err
		}
		if entry.Kind != protocol.KindBatch {
			m.Pass(&entry)
		} else if err := m.Apply(index, entry.Data, &results); err != nil {
			return errors.Join(err, b.restore(index-1)) // it may be half applied
		}
	}
	b.machine = m
	return nil
}

// applied is the last entry that the machine contains.
func (b *book) applied() uint64 {
	if b.machine == nil {
		return 0
	}
	return b.machine.Applied()
}

// stream is what a stream is called, and was like.
type stream struct {
	account string
	config  *server.StreamConfig
}

// streams finds the streams of a store: those of the machine, or what is left of the
// checkpoint, and those that the log behind it was to create.
func (b *book) streams() map[machine.Incarnation]stream {
	found := map[machine.Incarnation]stream{}
	b.eachBatch(func(e *protocol.Entry) error {
		return machine.EachCreate(e.Index, e.Data, func(inc machine.Incarnation, account string, config *server.StreamConfig) {
			found[inc] = stream{account, config}
		})
	})
	if b.machine != nil {
		for _, s := range b.machine.Streams() {
			found[s.Incarnation()] = stream{s.Account().Name(), s.Config()}
		}
		return found
	}
	b.Pairs(func(key, value []byte) error {
		if inc, account, config, ok := machine.StreamOf(key, value); ok {
			found[inc] = stream{account, config}
		}
		return nil
	})
	return found
}

// eachBatch calls fn with every batch of the log that is right and that the machine does
// not contain; what fn cannot understand is passed over.
func (b *book) eachBatch(fn func(e *protocol.Entry) error) {
	after := b.applied()
	b.Indices(func(index uint64) error {
		if index <= after {
			return nil
		}
		if entry, err := b.Entry(index); err == nil && entry.Kind == protocol.KindBatch {
			_ = fn(&entry)
		}
		return nil
	})
}
