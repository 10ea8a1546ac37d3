package packet

import (
	"bytes"
	"slices"
	"testing"
)

func TestOnlyMQTT5RefusesAPaddedRemainingLength(t *testing.T) {
	for _, version := range []Version{V31, V311, V5} {
		for _, p := range []*Packet{
			{Type: Connect, Login: &Login{Version: version, ClientID: "pump"}},
			{Type: Publish, Topic: "a", Payload: []byte("x")},
			{Type: PingReq},
		} {
			shortest := Append(nil, version, p)
			for _, padding := range [][]byte{{0}, {0x80, 0x80, 0}} {
				raw := slices.Concat([]byte{shortest[0], shortest[1] | 0x80}, padding, shortest[2:])
				var got Packet
				err := Decode(version, raw, &got)
				if (err != nil) != (version == V5) {
					t.Errorf("%x in version %d: %v", raw, version, err)
				}
				if err == nil && !bytes.Equal(Append(nil, version, &got), shortest) {
					t.Errorf("%x has become %s", raw, show(&got))
				}
			}
		}
	}
}
