package servers

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
)

func TestARunBuildsEachProgramOnce(t *testing.T) {
	t.Setenv(programsVariable, t.TempDir())
	broken := errors.New("broken")
	err := BuildOnce("a", filepath.Join(t.TempDir(), "program"), func() error { return broken })
	if !errors.Is(err, broken) {
		t.Errorf("a failed build returns %v", err)
	}
	var builds atomic.Int64
	var tests sync.WaitGroup
	for _, description := range []string{"a", "b", "a", "b", "a"} {
		program := filepath.Join(t.TempDir(), "program")
		tests.Go(func() {
			err := BuildOnce(description, program, func() error {
				builds.Add(1)
				return os.WriteFile(program, []byte(description), 0o755)
			})
			got, _ := os.ReadFile(program)
			if err != nil || string(got) != description {
				t.Errorf("program %s is %q: %v", description, got, err)
			}
		})
	}
	tests.Wait()
	if builds.Load() != 2 {
		t.Errorf("%d builds of two programs", builds.Load())
	}
}
