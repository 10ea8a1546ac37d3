package printable

import "testing"

func TestNoTextCanSteerATerminal(t *testing.T) {
	const text = "ä\x1b[2J\r\n\tb\xff\u202e"
	if got, want := Line(text, 100), "ä\ufffd[2J\ufffd\ufffd\ufffdb\ufffd\ufffd"; got != want {
		t.Errorf("Line gives %q, want %q", got, want)
	}
	if got, want := Text(text), "ä\ufffd[2J\ufffd\n\tb\ufffd\ufffd"; got != want {
		t.Errorf("Text gives %q, want %q", got, want)
	}
}

func TestALineIsCutBetweenCharacters(t *testing.T) {
	for maxBytes, want := range map[int]string{2: "a…", 3: "aä…", 4: "aäb"} {
		if got := Line("aäb", maxBytes); got != want {
			t.Errorf("%d bytes give %q, want %q", maxBytes, got, want)
		}
	}
}
