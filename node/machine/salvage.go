package machine

import (
	"encoding/binary"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/protocol"
)

// StreamOf decodes a checkpoint pair that holds a stream's configuration, for a store that is too
// corrupt to be restored. It reports false for any other pair.
func StreamOf(key, value []byte) (stream Incarnation, account string, config *server.StreamConfig, ok bool) {
	body, err := checkpoint.CheckValue(key, value)
	if err != nil || key[0] != checkpoint.KeyStream || len(key) != 9 {
		return 0, "", nil, false
	}
	r := protocol.Reader{Rest: body}
	r.Uint64() // time of creation
	account, config = string(r.Bytes(r.Uvarint())), &server.StreamConfig{}
	if r.Failed() || command.DecodeJSON(r.Rest, config) != nil {
		return 0, "", nil, false
	}
	return Incarnation(binary.BigEndian.Uint64(key[1:])), account, config, true
}

// EachPublish calls yield for every message that an entry published or moved, whether or not it was
// stored. The timestamp is the one that the message got if it was stored. From is the entry that
// the message was moved from, or 0. The slices alias data.
func EachPublish(index uint64, data []byte, yield func(from uint64, timestamp int64, m Message)) error {
	return command.EachPublish(index, data, yield)
}

// EachCreate calls yield for every stream that an entry tried to create or to restore from a backup.
// The attempt may have failed, for example because the name was in use.
func EachCreate(index uint64, data []byte, yield func(stream Incarnation, account string, config *server.StreamConfig)) error {
	return command.EachCreate(index, data, yield)
}

// IsBookkeeping reports whether a batch has only commands that a leader proposes by itself.
func IsBookkeeping(data []byte) bool { return command.IsBookkeeping(data) }

// OnlyAcks reports whether a batch has acks of consumers or subscriptions, and no other change.
func OnlyAcks(batch []byte) bool { return command.OnlyAcks(batch) }

// SourceOf returns the stream that a message was sourced from and its sequence there, as its header
// block records them. The stream is empty if the message was not sourced.
func SourceOf(block []byte) (stream string, seq uint64) { return pubheader.SourceOf(block) }
