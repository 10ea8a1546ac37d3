package config

import (
	"os"
	"strings"
	"testing"
)

func TestTheManualDeclaresIntendedLossesAndAMisspeltCauseIsRefused(t *testing.T) {
	page, err := os.ReadFile("../../docs/concepts/status.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(page), "```toml\n")
	example, _, _ := strings.Cut(rest, "```")
	if notes := load(t, example).Notes(); len(notes) > 0 {
		t.Errorf("the example gets %v", notes)
	}
	for _, cause := range []string{"inactive_threshold", "max_deliver"} { // of the stream, and of the consumer
		got := problems(t, strings.Replace(example, cause, cause+"s", 1))
		if len(got) != 1 || !strings.Contains(got[0], `"`+cause+`s" is no cause that can be intended`) {
			t.Errorf("a misspelt %s gets %q", cause, got)
		}
	}
}
