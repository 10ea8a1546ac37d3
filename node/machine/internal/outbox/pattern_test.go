package outbox

import "testing"

func TestARepublishedPatternCoversEveryResult(t *testing.T) {
	for destination, want := range map[string]string{
		"a.>": "a.>", "$KV.$1.$x": "$KV.*.$x", "a.{{ Wildcard(1) }}.b": "a.*.b", "{{partition(3,1)}}.b": "*.b",
		"a.{{split(1,-)}}.b": "a.>", "{{sliceFromLeft(1,2)}}": ">",
	} {
		if got := RepublishedPattern(destination); got != want {
			t.Errorf("%s: got %s, want %s", destination, got, want)
		}
	}
}
