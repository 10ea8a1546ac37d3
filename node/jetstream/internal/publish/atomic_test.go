package publish

import "testing"

func TestBatchSequences(t *testing.T) {
	for text, want := range map[string]uint64{"1": 1, "007": 7, "18446744073709551615": 18446744073709551615} {
		if got, ok := parseBatchSequence([]byte(text)); !ok || got != want {
			t.Errorf("%q: %d %v", text, got, ok)
		}
	}
	for _, text := range []string{"", "-1", "x", "1 ", "18446744073709551616", "99999999999999999999"} {
		if got, ok := parseBatchSequence([]byte(text)); ok {
			t.Errorf("%q: %d", text, got)
		}
	}
}
