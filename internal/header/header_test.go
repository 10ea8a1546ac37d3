package header

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

func TestValueAndIndex(t *testing.T) {
	for _, test := range []struct {
		name, block, value string
		index              int
	}{
		{"no block", "", "", -1},
		{"plain", "NATS/1.0\r\nA: 1\r\n\r\n", "1", 10},
		{"first of two", "NATS/1.0\r\nA:1\r\nA:2\r\n\r\n", "1", 10},
		{"empty first of two", "NATS/1.0\r\nA: \r\nA:2\r\n\r\n", "", 10},
		{"only leading spaces go", "NATS/1.0\r\nA:  \t1: \r\n\r\n", "\t1: ", 10},
		{"other names", "NATS/1.0\r\na:1\r\nAA:1\r\nA :1\r\nA\r\nB:A:1\r\n\r\n", "", -1},
		{"first line", "A:1\r\n\r\n", "", -1},
		{"after an empty line, unterminated", "NATS/1.0\r\n\r\nA:1\r", "1\r", 12},
	} {
		block := []byte(test.block)
		if got := Value(block, "A"); string(got) != test.value || (got == nil) != (test.value == "") {
			t.Errorf("%s: value %#v, want %q", test.name, got, test.value)
		}
		if got := Index(block, "A"); got != test.index {
			t.Errorf("%s: index %d, want %d", test.name, got, test.index)
		}
	}
}

// TestScannerOnAllShortBlocks compares the scanner with a parser that splits the block into lines.
func TestScannerOnAllShortBlocks(t *testing.T) {
	var try func(block string, depth int)
	try = func(block string, depth int) {
		var got, want []string
		for _, line := range strings.Split(block, crlf)[1:] {
			if name, value, ok := strings.Cut(line, ":"); ok {
				want = append(want, name, strings.TrimLeft(value, " "))
			}
		}
		for s := Scan([]byte(block)); s.Next(); {
			if got = append(got, string(s.Name()), string(s.Value())); s.Value() == nil {
				t.Fatalf("%q: a value is nil", block)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%q: got %q, want %q", block, got, want)
		}
		if depth > 0 {
			for _, next := range []string{crlf, "\r", "\n", ":", " ", "A"} {
				try(block+next, depth-1)
			}
		}
	}
	try("", 6)
}

func TestParsingDoesNotAllocate(t *testing.T) {
	name := strings.Repeat("Long-Name", 10)
	block := []byte("NATS/1.0\r\nA: 1\r\n" + name + ": 2\r\n\r\n")
	allocations := testing.AllocsPerRun(10, func() {
		if !bytes.Equal(Value(block, name), []byte("2")) || Index(block, "B") != -1 {
			t.Fatal("wrong result")
		}
	})
	if allocations != 0 {
		t.Errorf("%v allocations", allocations)
	}
}

func TestAPrependedFieldIsFoundOnlyInItsPlace(t *testing.T) {
	for block, without := range map[string]string{
		"":                                    "NATS/1.0\r\n\r\n",
		"NATS/1.0\r\n":                        "NATS/1.0\r\n\r\n",
		"NATS/1.0 100\r\nBy: you\r\n\r\n":     "NATS/1.0\r\nBy: you\r\n\r\n",
		"NATS/1.0\r\nA: b\r\nBy: you\r\n\r\n": "NATS/1.0\r\nA: b\r\nBy: you\r\n\r\n",
		"NATS/1.0\r\nBye: you\r\n\r\n":        "NATS/1.0\r\nBye: you\r\n\r\n",
	} {
		if value, found := Prepended([]byte(block), "By"); found {
			t.Errorf("%q has the prepended value %q", block, value)
		}
		extended := Prepend([]byte(block), "By", []byte(" me"))
		if value, found := Prepended(extended, "By"); !found || string(value) != " me" {
			t.Errorf("%q has the prepended value %q", extended, value)
		}
		if got := WithoutPrepended(extended); string(got) != without {
			t.Errorf("%q becomes %q without its first field, want %q", extended, got, without)
		}
	}
}
