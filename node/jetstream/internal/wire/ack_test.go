package wire

import (
	"fmt"
	"testing"
)

func TestParseAck(t *testing.T) {
	for subject, want := range map[string]string{
		"$JS.ACK.S.C.1.2.3.4.5":                    "S.C 1 2 3 4",
		"$JS.ACK.domain.hash.S.C.1.2.3.4.5":        "S.C 1 2 3 4",
		"$JS.ACK.domain.hash.S.C.1.2.3.4.5.x.y":    "S.C 1 2 3 4",
		"$JS.ACK.S.C.1.2.3.4":                      "",
		"$JS.ACK.S.C.1.2.3.4.5.6":                  "",
		"$JS.ACK.S.C.1.0.3.4.5":                    "",
		"$JS.ACK.S.C.x.2.3.4.5":                    "",
		"$JS.ACK.S.C.1.2.3.99999999999999999999.5": "",
		"$JS.ACK.......":                           "",
	} {
		a, ok := ParseAck([]byte(subject))
		got := ""
		if ok {
			got = fmt.Sprintf("%s %d %d %d %d", a.Key, a.Deliveries, a.StreamSeq, a.ConsumerSeq, a.Timestamp)
		}
		if got != want {
			t.Errorf("%s: %q, want %q", subject, got, want)
		}
	}
}
