package architecture

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The linker joins such a directive to a private function whatever its signature has become.
func TestNoCodeLinksToPrivateFunctions(t *testing.T) {
	directive := regexp.MustCompile(`(?m)^\s*//go:linkname\b`)
	err := filepath.WalkDir("../..", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == ".git" || entry.Name() == ".tools"):
			return filepath.SkipDir
		case entry.IsDir() || !strings.HasSuffix(path, ".go"):
			return nil
		}
		source, err := os.ReadFile(path)
		if directive.Match(source) {
			t.Errorf("%s uses go:linkname; use a public function instead", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
