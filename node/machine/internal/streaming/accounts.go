package streaming

import (
	"fmt"
	"maps"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// Accounts has the registries of a machine, by account. An empty Registry is the same state as none.
type Accounts map[string]*Registry

// Unbind follows the deletion of a stream; see Registry.Unbind.
func (all Accounts) Unbind(account string, stream command.Incarnation) {
	if r := all[account]; r != nil {
		r.Unbind(stream)
	}
}

// Checkpoint writes the objects that have changed.
func (all Accounts) Checkpoint() {
	for _, r := range all {
		r.Checkpoint()
	}
}

// Digest passes the whole state to text, in an order that depends only on the state.
func (all Accounts) Digest(text func(string)) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		all[name].Encoded(func(serial uint64, value []byte) { text(string(appendNumbers(appendTexts(value, name), serial))) })
	}
}

// Summary returns the sum of a hash over the counters of all objects.
func (all Accounts) Summary(hash func(numbers ...uint64) uint64) (sum uint64) {
	for _, r := range all {
		sum += r.Summary(hash)
	}
	return sum
}

// Cut separates the pairs of this package from the other sorted pairs of a checkpoint.
func Cut(all []protocol.Pair) (others, own []protocol.Pair) {
	from, to := checkpoint.FindKind(all, keyClient), checkpoint.FindKind(all, keyGroup+1)
	own = slices.Clone(all[from:to])
	return slices.Delete(all, from, to), own
}

// Restore restores the result of Cut, after the streams. Of returns the Registry of an account.
func Restore(pairs []protocol.Pair, of func(account []byte) *Registry) error {
	restored := Accounts{}
	for len(pairs) > 0 {
		p, parts := checkpoint.JoinParts(pairs)
		pairs = pairs[1+parts:]
		in := protocol.Reader{Rest: p.Value}
		if len(p.Key) != 9 {
			in.Fail()
		}
		r := of(in.Bytes(in.Uvarint()))
		restored[r.account] = r
		r.restore(p.Key, parts, &in)
		if err := in.Done("state of NATS Streaming"); err != nil {
			return fmt.Errorf("restore key %x: %w", p.Key, err)
		}
	}
	for _, r := range restored {
		r.finishRestore()
	}
	return nil
}
