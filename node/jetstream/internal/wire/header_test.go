package wire

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

func TestHeadersAreTakenOut(t *testing.T) {
	for header, want := range map[string]string{
		"A: 1|X: 2|B: 3|X: 4|": "A: 1|B: 3|",
		"X: 1|X: 2|":           "",
		"Xx: 1|x: 2|A: X: |":   "Xx: 1|x: 2|A: X: |",
		"A: 1|X: 2|":           "A: 1|",
	} {
		whole := func(lines string) string {
			if lines == "" {
				return ""
			}
			return HeaderLine + strings.ReplaceAll(lines, "|", CRLF) + CRLF
		}
		if got := string(AppendWithout(nil, []byte(whole(header)), "X:")); got != whole(want) {
			t.Errorf("%q without X: %q", header, got)
		}
	}
	takeOutOfALargeHeader(t)
}

// Each line must be read only once, however many lines go.
func BenchmarkTakeOutOfALargeHeader(b *testing.B) {
	for b.Loop() {
		takeOutOfALargeHeader(b)
	}
}

func takeOutOfALargeHeader(t testing.TB) {
	large := slices.Concat([]byte(HeaderLine), bytes.Repeat([]byte("a:\r\n"), 131_000), bytes.Repeat([]byte("X: 1\r\n"), 26_000), []byte(CRLF))
	if rest := AppendWithout(nil, large, "X:"); len(rest) != len(HeaderLine)+131_000*4+len(CRLF) {
		t.Errorf("%d bytes are left", len(rest))
	}
}
