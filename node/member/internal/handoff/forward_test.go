package handoff

import (
	"testing"

	"holdfast/node/internal/frontend"
)

func FuzzDecodeForward(f *testing.F) {
	f.Add(appendForward(nil, []byte("A"), &frontend.Message{Subject: []byte("orders"), Reply: []byte("_INBOX.1"), Payload: []byte("x")}))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Fuzz(func(t *testing.T, body []byte) {
		var again []byte
		if decodeForward(body, func(name []byte, m *frontend.Message) { again = appendForward(again, name, m) }) == nil && len(again) > len(body) {
			t.Fatalf("%x encodes to the longer %x", body, again)
		}
	})
}
