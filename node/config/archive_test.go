package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestArchiveGetsOneErrorForEachMistake(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink("store", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	for keys, want := range map[string]string{
		"dir = 'a'\ninterval = 0":  "<nil>",
		"dir = 'a'\ninterval = 10": "archive.interval",
		"dir = 'a'\nkeep = 14":     "archive.keep",
		"dir = 'a'\nkeep = '-1d'":  "negative",
		"dir = 'a'\nkeep = 0":      "must not be zero",
		"dir = 'link/archive'":     "neither may be inside the other",
	} {
		file := filepath.Join(dir, "h.toml")
		if err := os.WriteFile(file, []byte("store = 'store'\n[archive]\n"+keys), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Load(file, Overrides{})
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Count(got, "h.toml:") > 1 {
			t.Errorf("%q gives %s", keys, got)
		}
	}
}
