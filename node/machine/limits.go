package machine

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/schema"
	"holdfast/protocol"
)

// The limits of an account come from a node's configuration, but every node must reject the same
// commands. The limits are therefore part of the replicated state. If a new leader's limits differ
// from those in force, it proposes them before anything else. Package quota enforces them.

// DefaultLimits are the limits of an account for which none were set.
var DefaultLimits = AccountLimits{
	JetStreamAccountLimits: server.JetStreamAccountLimits{
		MaxMemory: -1, MaxStore: -1, MaxStreams: -1, MaxConsumers: -1, MaxAckPending: -1, MemoryMaxStreamBytes: -1, StoreMaxStreamBytes: -1,
	},
	DefaultMaxConsumers: schema.DefaultMaxConsumers,
}

// Limits returns the limits in force.
func (a *Account) Limits() AccountLimits { return a.quota.Limits() }

// limit applies a command that sets the limits.
func (a *Account) limit(encoded []byte) *server.ApiError {
	limits := DefaultLimits
	if err := command.DecodeJSON(encoded, &limits); err != nil {
		return server.NewJSInvalidJSONError(err)
	}
	m := a.machine
	if a.limitedBy != 0 {
		m.saved(a.limitedBy).Delete(checkpoint.KeyLimits)
	}
	a.quota.SetLimits(limits)
	a.limitedBy = command.NewIncarnation(m.index, m.slot)
	if !slices.Contains(m.changes.accounts, a) {
		m.changes.accounts = append(m.changes.accounts, a)
	}
	return nil
}

// appendLimits encodes the account's value in a checkpoint.
func (a *Account) appendLimits(dst []byte) []byte {
	limits := a.quota.Limits()
	return append(protocol.AppendText(dst, a.name), command.EncodeJSON(&limits)...)
}

func (m *Machine) restoreLimits(p protocol.Pair) error {
	r := protocol.Reader{Rest: p.Value}
	a := m.namedAccount(&r)
	if a == nil || p.Key[0] != checkpoint.KeyLimits || len(p.Key) != 9 || a.limitedBy != 0 {
		r.Fail()
		return r.Done("limits of an account")
	}
	a.limitedBy = Incarnation(binary.BigEndian.Uint64(p.Key[1:]))
	limits := DefaultLimits
	if a.limitedBy == 0 || a.limitedBy.Index() > m.applied || command.DecodeJSON(rest(&r), &limits) != nil {
		r.Fail()
	}
	a.quota.SetLimits(limits)
	return r.Done("limits of an account")
}

// Reserved returns the sum of MaxBytes over the account's streams that have it. It does not count
// replicas (reservedStorage of the NATS server).
func (a *Account) Reserved() (memory, store uint64) {
	for _, s := range a.streams {
		if s.config.Storage == server.MemoryStorage {
			memory += uint64(max(s.config.MaxBytes, 0))
		} else {
			store += uint64(max(s.config.MaxBytes, 0))
		}
	}
	return memory, store
}

// Usage returns the bytes of the account's messages, multiplied by each stream's configured replicas.
func (a *Account) Usage() (memory, store uint64) { return a.quota.Usage() }

// Stored returns the bytes of the account's messages on one member.
func (a *Account) Stored() (memory, store uint64) { return a.quota.Stored() }

// configs yields the configurations of the account's streams, in no order.
func (a *Account) configs(yield func(*server.StreamConfig) bool) {
	for _, s := range a.streams {
		if !yield(s.config) {
			return
		}
	}
}

// CheckNewStream checks that the account's limits allow a stream to be created now, in the place of any
// stream of that name. Apply checks them again.
func (a *Account) CheckNewStream(config *server.StreamConfig) *server.ApiError {
	count := len(a.streams) + len(a.intakes)
	if a.taken(config.Name) {
		count--
	}
	return cmp.Or(a.quota.CheckStreamBytes(config), a.quota.CheckNewStream(config, count, a.configs))
}

// admitStream checks that the account's limits allow a new stream.
func (a *Account) admitStream(config *server.StreamConfig) *server.ApiError {
	return a.quota.CheckNewStream(config, len(a.streams)+len(a.intakes), a.configs)
}
