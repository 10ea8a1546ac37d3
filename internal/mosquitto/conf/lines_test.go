package conf

import (
	"fmt"
	"maps"
	"testing"
)

func TestCREndsALineOnlyInAFileWithoutLF(t *testing.T) {
	for text, want := range map[string]string{
		"# comment\ra\rb\r":  "map[2:a 3:b]",
		"a\r\nb\r\n":         "map[1:a 2:b]",
		"a\n# comment\rb\nc": "map[1:a 3:c]",
	} {
		if got := fmt.Sprint(maps.Collect(Lines([]byte(text)))); got != want {
			t.Errorf("%q has the lines %s, want %s", text, got, want)
		}
	}
}
