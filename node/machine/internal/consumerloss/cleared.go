package consumerloss

import (
	"encoding/binary"
	"fmt"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/protocol"
)

// Cleared is the log index up to which the operator has cleared the losses of all records. The zero value is
// ready for use.
type Cleared struct {
	index   uint64
	unsaved bool
}

// Index returns the log index, or 0.
func (c *Cleared) Index() uint64 { return c.index }

// Raise raises the index unless it is as high already.
func (c *Cleared) Raise(index uint64) {
	if index > c.index {
		c.index, c.unsaved = index, true
	}
}

// Checkpoint saves the index if it has changed.
func (c *Cleared) Checkpoint(saved checkpoint.Object) {
	if c.unsaved {
		saved.Put(checkpoint.KeyClearedLosses, binary.AppendUvarint(nil, c.index))
	}
	c.unsaved = false
}

// Restore takes the index out of the sorted pairs of a checkpoint, and returns the other pairs.
func (c *Cleared) Restore(all []protocol.Pair) ([]protocol.Pair, error) {
	at := checkpoint.FindKind(all, checkpoint.KeyClearedLosses)
	if at == len(all) || all[at].Key[0] != checkpoint.KeyClearedLosses {
		return all, nil
	}
	in := protocol.Reader{Rest: all[at].Value}
	c.index = in.Uvarint()
	if err := in.Done("cleared losses"); err != nil {
		return nil, fmt.Errorf("restore key %x: %w", all[at].Key, err)
	}
	return slices.Delete(all, at, at+1), nil
}
