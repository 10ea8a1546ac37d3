package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// memoryGroup is a control group of the test's own with a memory limit.
type memoryGroup struct {
	directory string
	// The names that differ between versions 1 and 2.
	limitFile, eventsFile, swapFile, anonymous string
}

// newMemoryGroup makes a group below that of the tests, and removes it when the test ends. Call
// it before the cluster is made, whose processes have to end first. It skips the test where no
// group can be made.
func newMemoryGroup(t *testing.T, limit int64) *memoryGroup {
	t.Helper()
	own, _ := os.ReadFile("/proc/self/cgroup") // without it there are no candidates
	var candidates []memoryGroup
	name := "holdfast-test-" + randomWord()
	for line := range strings.Lines(string(own)) {
		if _, group, ok := strings.Cut(strings.TrimSpace(line), ":memory:"); ok {
			candidates = append(candidates, memoryGroup{filepath.Join("/sys/fs/cgroup/memory", group, name), "memory.limit_in_bytes", "memory.oom_control", "memory.swappiness", "rss"})
		} else if group, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
			// In version 2 a group with processes cannot limit its children, but its parent can.
			for _, parent := range []string{group, filepath.Dir(group)} {
				candidates = append(candidates, memoryGroup{filepath.Join("/sys/fs/cgroup", parent, name), "memory.max", "memory.events", "memory.swap.max", "anon"})
			}
		}
	}
	var failures []error
	for _, g := range candidates {
		err := os.Mkdir(g.directory, 0o755)
		if err == nil {
			if err = g.write(g.limitFile, limit); err == nil {
				g.write(g.swapFile, 0) // missing where the kernel has no swap
				t.Cleanup(func() {
					eventually(t, readyLimit, "the control group stays", func() error { return os.Remove(g.directory) })
				})
				return &g
			}
			os.Remove(g.directory)
		}
		failures = append(failures, err)
	}
	t.Skipf("needs a control group with a memory limit, which takes root or a delegated cgroup v2: %v", errors.Join(failures...))
	return nil
}

func (g *memoryGroup) write(file string, value int64) error {
	f, err := os.OpenFile(filepath.Join(g.directory, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(f, value)
	return errors.Join(err, f.Close())
}

// wrapper runs a command in the group.
func (g *memoryGroup) wrapper() []string {
	return []string{"sh", "-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, g.directory}
}

// number reads a line "key number" of one of the group's files; 0 if there is none.
func (g *memoryGroup) number(file, key string) int64 {
	text, _ := os.ReadFile(filepath.Join(g.directory, file))
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, key+" "); ok {
			n, _ := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
			return n
		}
	}
	return 0
}

// watch fails the test if the kernel kills a process of the group, and logs the peak of the
// memory that cannot be reclaimed.
func (g *memoryGroup) watch(t *testing.T, name string) {
	peak := make(chan int64)
	go func() {
		most := int64(0)
		for t.Context().Err() == nil {
			most = max(most, g.number("memory.stat", g.anonymous)+g.number("memory.stat", "shmem"))
			time.Sleep(20 * time.Millisecond)
		}
		peak <- most
	}()
	t.Cleanup(func() {
		t.Logf("%s had at most %d MiB", name, <-peak>>20)
		if kills := g.number(g.eventsFile, "oom_kill"); kills > 0 {
			t.Errorf("%s was killed %d times for lack of memory", name, kills)
		}
	})
}
