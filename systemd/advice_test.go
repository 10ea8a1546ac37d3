package systemd

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Without the prefix, a missing path ends the service with 226/NAMESPACE before the node can say what it lacks.
func TestEveryWritablePathThatWeAdviseMayBeMissing(t *testing.T) {
	strict := regexp.MustCompile(`(?m)^.*ReadWritePaths=(?:[^-\\"]|\\?"[^-]).*$`)
	for _, root := range []string{"../docs", "../cli", "../node", "../internal", "../systemd"} {
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() || strings.HasSuffix(path, "_test.go") || strings.Contains(path, "testdata") {
				return err
			}
			text, err := os.ReadFile(path)
			if strings.Contains(string(text), "ReadWritePaths=") {
				for _, line := range strict.FindAll(text, -1) {
					t.Errorf("%s lacks the prefix -: %s", path, line)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
