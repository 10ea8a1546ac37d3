package command

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/protocol"
)

// The functions of this file read single entries without applying them, for example in a store that
// is too corrupt to be restored.

// EachPublish calls yield for every message that an entry published or moved, whether or not it was
// stored. The timestamp is the one that the message got if it was stored. From is the entry that
// the message was moved from, or 0. The slices alias data.
func EachPublish(index uint64, data []byte, yield func(from uint64, timestamp int64, m Message)) error {
	if IsMove(data) {
		return EachMoved(data, func(from MovedFrom, _ uint32, _ []byte, m *Message) { yield(from.Entry, from.Timestamp, *m) })
	}
	var origin OriginCommand // of the next message
	return eachCommand(index, data, func(slot int, op Opcode, body protocol.Reader) error {
		if op == OpOrigin {
			ReadIncarnation(&body)
			origin = ReadOrigin(&body)
		}
		if op != OpPublish && op != OpPublishHeader {
			return nil
		}
		stream := ReadIncarnation(&body)
		m := ReadContent(&body, op)
		if body.Failed() {
			return fmt.Errorf("entry %d, command %d: %w", index, slot, protocol.ErrMalformed)
		}
		m.Stream = stream
		timestamp := int64(binary.LittleEndian.Uint64(data[1:])) + int64(slot)
		if origin.Set && len(origin.Source) == 0 { // a mirror keeps the origin's time
			timestamp = min(timestamp, origin.Timestamp)
		}
		origin.Set = false
		yield(0, timestamp, m)
		return nil
	})
}

// EachCreate calls yield for every stream that an entry tried to create or to restore from a
// backup. The attempt may have failed, for example because the name was in use.
func EachCreate(index uint64, data []byte, yield func(stream Incarnation, account string, config *server.StreamConfig)) error {
	return eachCommand(index, data, func(slot int, op Opcode, body protocol.Reader) error {
		if op != OpCreateStream && op != OpBeginIntake && op != OpStanOpen {
			return nil
		}
		account, config := string(body.Bytes(body.Uvarint())), &server.StreamConfig{}
		if op == OpBeginIntake {
			body.Uvarint() // its first sequence
		} else if op == OpStanOpen {
			ReadStanChannel(&body)
		}
		if !body.Failed() && DecodeJSON(body.Rest, config) == nil { // otherwise Apply refused it
			yield(NewIncarnation(index, slot), account, config)
		}
		return nil
	})
}

// IsBookkeeping reports whether a batch is well formed and has only commands that a leader proposes by
// itself, and that the next leader would propose again. No client relies on such a batch. A move of log
// compaction is one, because its messages were published in earlier entries.
func IsBookkeeping(data []byte) bool {
	return eachCommand(0, data, func(_ int, op Opcode, body protocol.Reader) error {
		switch op {
		case OpMQTT:
			c := readMQTT(&body)
			if c.Kind == mqttlog.Open || c.Kind == mqttlog.EndHost || (c.Kind == mqttlog.EndSession && c.Has(mqttlog.Expired)) {
				return nil
			}
		case OpSettleNotices, OpLimitAccount, OpCorrectDate, OpReschedule, OpNoteOffset, OpAdoptOrigin, OpNoteContact, OpStanLimit, OpStanResend, OpLoseMessage, OpLoseNotice:
			return nil
		}
		return errOtherCommand
	}) == nil
}

// OnlyAcks reports whether a batch has acks of consumers or subscriptions, and nothing else that
// changes the state.
func OnlyAcks(batch []byte) bool {
	acks := false
	err := eachCommand(0, batch, func(_ int, op Opcode, body protocol.Reader) error {
		if op == OpAcks || op == OpStanAcks || (op == OpMQTT && readMQTT(&body).Kind == mqttlog.Acks) {
			acks = true
		} else if op != OpReceipts {
			return errOtherCommand
		}
		return nil
	})
	return acks && err == nil
}

// errOtherCommand ends a walk at the first command that answers its question.
var errOtherCommand = errors.New("the batch has another command")

func eachCommand(index uint64, data []byte, visit func(slot int, op Opcode, body protocol.Reader) error) error {
	if IsMove(data) {
		return nil
	}
	if err := CheckBatch(data); err != nil {
		return fmt.Errorf("entry %d: %w", index, err)
	}
	r := protocol.Reader{Rest: data[HeaderSize:]}
	for slot := 0; len(r.Rest) > 0; slot++ {
		op := Opcode(r.Byte())
		body := protocol.Reader{Rest: r.Bytes(r.Uvarint())}
		if r.Failed() || slot == MaxSlots {
			return fmt.Errorf("entry %d, command %d: %w", index, slot, protocol.ErrMalformed)
		}
		if err := visit(slot, op, body); err != nil {
			return err
		}
	}
	return nil
}
