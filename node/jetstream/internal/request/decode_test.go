package request

import "testing"

func TestEmptyRequests(t *testing.T) {
	for payload, want := range map[string]bool{
		"": true, "{}": true, " {\r\n\t} ": true, " ": false, "{": false, "}": false, "{}{}": false, "[]": false, "null": false, `{"a":1}`: false,
	} {
		if got := IsEmpty([]byte(payload)); got != want {
			t.Errorf("%q: %v, want %v", payload, got, want)
		}
	}
}
