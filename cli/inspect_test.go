package cli

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// An import takes whatever lines there are: one that is cut short must not look whole.
func TestAnExportHasItsNameOnceItIsWhole(t *testing.T) {
	name := filepath.Join(t.TempDir(), "n1.jsonl")
	export := func(text string, err error) error {
		return writeAtomically(name, func(to io.Writer) error {
			if _, missing := os.Stat(name); !errors.Is(missing, os.ErrNotExist) {
				t.Errorf("it has its name before it is written: %v", missing)
			}
			_, failed := io.WriteString(to, text)
			return errors.Join(err, failed)
		})
	}
	broken := errors.New("broken")
	if err := export("first", broken); !errors.Is(err, broken) {
		t.Errorf("%v, want %v", err, broken)
	}
	if err := export("second", nil); err != nil {
		t.Error(err)
	}
	if err := export("third", nil); !errors.Is(err, os.ErrExist) {
		t.Errorf("over another export: %v", err)
	}
	if text, err := os.ReadFile(name); string(text) != "second" {
		t.Errorf("%q, %v", text, err)
	}
	if files, err := os.ReadDir(filepath.Dir(name)); len(files) != 1 {
		t.Errorf("left behind: %v, %v", files, err)
	}
}
