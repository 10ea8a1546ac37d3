package shell

import (
	"os/exec"
	"strings"
	"testing"
)

func TestAShellReadsTheTextBack(t *testing.T) {
	for _, text := range []string{"", "my disk/a", "it's", `a"b\c`, "$HOME", "~", "*", "a;b", "[::1]", "{a,b}", "#", "!x", "a=b",
		"`echo x`", "two\nlines'\\", "\x1b[2J7", "\xff", "größe 1", "\u202e"} {
		quoted := Quote(text)
		out, err := exec.Command("bash", "-c", "printf '<%s>' "+quoted).Output()
		if err != nil || string(out) != "<"+text+">" || strings.ContainsFunc(quoted, needsEscape) {
			t.Errorf("%q is quoted as %q and read as %q (%v)", text, quoted, out, err)
		}
	}
}

func TestOrdinaryPathsStayAsTheyAre(t *testing.T) {
	for path, want := range map[string]string{"/var/lib/größe/a-1.db": "/var/lib/größe/a-1.db", "-r": "./-r", "-a b": "'./-a b'"} {
		if got := Path(path); got != want {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
}
