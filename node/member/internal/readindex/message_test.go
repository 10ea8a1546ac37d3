package readindex

import (
	"bytes"
	"testing"

	"holdfast/protocol"
)

func FuzzDecodeRead(f *testing.F) {
	f.Add(message{Context: 7, Lineage: protocol.Lineage{Epoch: 2, ID: 3}, Granted: true, Index: 9}.encode())
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, body []byte) {
		m, err := decodeMessage(body)
		if err == nil && !bytes.Equal(m.encode(), body) {
			t.Fatalf("%+v encodes to other bytes", m)
		}
	})
}
