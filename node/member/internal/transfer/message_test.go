package transfer

import (
	"bytes"
	"testing"
)

func FuzzDecodeStaging(f *testing.F) {
	f.Add(message{Type: typeChunk, ID: 7, Number: 1, Sent: 10, Total: 20, Data: []byte("pages")}.encode())
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, body []byte) {
		m, err := decodeMessage(body)
		if err == nil && !bytes.Equal(m.encode(), body) {
			t.Fatalf("%+v encodes to other bytes", m)
		}
	})
}
