package readindex

import (
	"encoding/binary"
	"errors"

	"holdfast/protocol"
)

// message is the body of a frame.ReadRequest and of a frame.ReadResponse.
type message struct {
	Context uint64 // chosen by the follower
	Lineage protocol.Lineage
	Granted bool   // in a response: Index is valid
	Index   uint64 // in a response: the index that the read must see
}

func (m message) encode() []byte {
	body := binary.LittleEndian.AppendUint64(nil, m.Context)
	body = protocol.AppendLineage(body, m.Lineage)
	granted := byte(0)
	if m.Granted {
		granted = 1
	}
	return binary.LittleEndian.AppendUint64(append(body, granted), m.Index)
}

func decodeMessage(body []byte) (message, error) {
	r := protocol.Reader{Rest: body}
	m := message{Context: r.Uint64(), Lineage: r.Lineage()}
	granted := r.Byte()
	m.Granted, m.Index = granted == 1, r.Uint64()
	if r.Failed() || granted > 1 || len(r.Rest) > 0 {
		return m, errors.New("decode read request: malformed")
	}
	return m, nil
}
