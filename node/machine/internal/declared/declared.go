// Package declared records which definition was last applied to each stream and consumer. A record
// outlives its object, so that a leader can tell a deleted object from one that was never created.
package declared

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/ram"
	"holdfast/protocol"
)

// Table has the declarations of all accounts. The zero Table is empty.
type Table struct {
	digests map[command.ObjectName]uint64
	sum     uint64
	unsaved bool
	parts   int // continuation pages in the last checkpoint
}

// Digest returns the digest of an object's definition, or 0.
func (t *Table) Digest(name command.ObjectName) uint64 { return t.digests[name] }

// Sum returns the sum of all digests.
func (t *Table) Sum() uint64 { return t.sum }

// Names returns the declared objects in order.
func (t *Table) Names() []command.ObjectName {
	return slices.SortedFunc(maps.Keys(t.digests), command.ObjectName.Compare)
}

// Set records a declaration.
func (t *Table) Set(d command.Declaration) {
	t.sum += d.Digest - t.digests[d.ObjectName]
	t.unsaved = true
	if d.Digest == 0 {
		delete(t.digests, d.ObjectName)
	} else {
		ram.SetIn(&t.digests, d.ObjectName, d.Digest)
	}
}

// ForgetStream drops the declarations of a stream and its consumers.
func (t *Table) ForgetStream(account, stream string) {
	for name := range t.digests {
		if name.Account == account && name.Stream == stream {
			t.Set(command.Declaration{ObjectName: name})
		}
	}
}

// Append encodes the number of records, and then the account, stream, consumer and digest of each.
func (t *Table) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(t.digests)))
	for _, name := range t.Names() {
		dst = command.AppendDeclaration(dst, command.Declaration{ObjectName: name, Digest: t.digests[name]})
	}
	return dst
}

// Checkpoint saves the table if it has changed.
func (t *Table) Checkpoint(saved checkpoint.Object) {
	if t.unsaved {
		t.parts, t.unsaved = saved.PutParts(checkpoint.KeyDeclared, t.Append(nil), t.parts), false
	}
}

// Restore takes the table out of the sorted pairs of a checkpoint, and returns the other pairs.
func (t *Table) Restore(all []protocol.Pair) ([]protocol.Pair, error) {
	at := checkpoint.FindKind(all, checkpoint.KeyDeclared)
	if at == len(all) || all[at].Key[0] != checkpoint.KeyDeclared {
		return all, nil
	}
	whole, parts := checkpoint.JoinParts(all[at:])
	r := protocol.Reader{Rest: whole.Value}
	for left := r.Uvarint(); left > 0 && !r.Failed(); left-- {
		t.Set(command.ReadDeclaration(&r))
	}
	if err := r.Done("declarations"); err != nil {
		return nil, fmt.Errorf("restore key %x: %w", whole.Key, err)
	}
	t.parts, t.unsaved = parts, false
	return slices.Delete(all, at, at+1+parts), nil
}
