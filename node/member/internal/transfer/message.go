package transfer

import (
	"encoding/binary"
	"errors"

	"holdfast/protocol"
)

// The types of messages.
const (
	typeRequest byte = 1 // receiver: send a snapshot, or the rest of it after chunk Number
	typeRefusal byte = 2 // sender: this member sends none; Data is the reason
	typeChunk   byte = 3 // sender: the next chunk
	typeEnd     byte = 4 // sender: the last chunk
	typeAck     byte = 5 // receiver: chunk Number is on disk
	typeCancel  byte = 6 // either side: this transfer will not be finished
)

// timeoutTicks bounds the silence of the other side, and how long the sender keeps a transfer
// whose link broke.
const timeoutTicks = 500 // 10 s

// message is the body of a frame.Snapshot.
type message struct {
	Type   byte
	ID     uint64 // of the transfer; the receiver draws it
	Number uint64 // of the chunk, from 1
	Sent   uint64 // bytes of the snapshot up to and including this chunk
	Total  uint64 // estimated bytes of the whole snapshot
	Data   []byte
}

const headerBytes = 1 + 4*8

// Dispatch takes the body of a frame.Snapshot, and gives it to the side that it is meant for.
func Dispatch(from string, body []byte, sender *Sender, receiver *Receiver) error {
	m, err := decodeMessage(body)
	if err != nil {
		return err
	}
	switch m.Type {
	case typeRequest, typeAck, typeCancel:
		sender.receive(from, m)
	case typeChunk, typeEnd, typeRefusal:
		receiver.receive(from, m)
	}
	return nil
}

// encode returns the frame body, with a copy of Data.
func (m message) encode() []byte { return append(m.header(), m.Data...) }

// header returns the frame body without Data.
func (m *message) header() []byte {
	body := make([]byte, 0, headerBytes)
	body = append(body, m.Type)
	for _, n := range [...]uint64{m.ID, m.Number, m.Sent, m.Total} {
		body = binary.LittleEndian.AppendUint64(body, n)
	}
	return body
}

// decodeMessage reads a frame body. Data shares its memory.
func decodeMessage(body []byte) (message, error) {
	r := protocol.Reader{Rest: body}
	m := message{Type: r.Byte(), ID: r.Uint64(), Number: r.Uint64(), Sent: r.Uint64(), Total: r.Uint64()}
	m.Data = r.Rest
	if r.Failed() || m.Type < typeRequest || m.Type > typeCancel {
		return m, errors.New("decode snapshot message: malformed")
	}
	return m, nil
}
