package integration

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/test/servers"
)

var standIn = flag.Bool("stand-in", false, "limit the memory of nodes without a control group, even where one can be made")

// memoryGroup gives one node a memory limit, which is memoryLimit at first.
type memoryGroup interface {
	// wrapper runs a command in the group.
	wrapper() []string
	setLimit(t *testing.T, bytes int64)
	// usedBytes returns the memory that cannot be reclaimed, which includes a store in RAM.
	usedBytes() int64
	// kills counts the processes that the kernel has killed for lack of memory.
	kills() int64
}

// newMemoryGroup makes a group for the node with that store. The test fails if the node needs more than memoryLimit.
// Call it before the cluster is made, whose processes have to end first.
func newMemoryGroup(t *testing.T, store string) memoryGroup {
	t.Helper()
	if servers.RaceDetector {
		t.Skip("the race detector takes several times the memory")
	}
	g, err := newControlGroup(t)
	if err != nil {
		t.Logf("a stand-in takes the place of the control group: %v", err)
		g = newStandInGroup(t, store)
	}
	watchMemory(t, g, filepath.Base(store))
	return g
}

// watchMemory logs and checks the peak of a group's memory when the test ends.
func watchMemory(t *testing.T, g memoryGroup, name string) {
	peak := make(chan int64)
	go func() {
		most := int64(0)
		for t.Context().Err() == nil {
			most = max(most, g.usedBytes())
			time.Sleep(20 * time.Millisecond)
		}
		peak <- most
	}()
	t.Cleanup(func() {
		most := <-peak
		t.Logf("%s had at most %d MiB", name, most>>20)
		if most > memoryLimit {
			t.Errorf("%s has exceeded its limit of %d MiB", name, memoryLimit>>20)
		}
		if kills := g.kills(); kills > 0 {
			t.Errorf("%s was killed %d times for lack of memory", name, kills)
		}
	})
}

// controlGroup is a control group of the test's own.
type controlGroup struct {
	directory string
	// The names that differ between versions 1 and 2.
	limitFile, eventsFile, swapFile, anonymous string
}

// newControlGroup makes a group below that of the tests, and removes it when the test ends.
func newControlGroup(t *testing.T) (memoryGroup, error) {
	if *standIn {
		return nil, errors.New("-stand-in is set")
	}
	own, _ := os.ReadFile("/proc/self/cgroup") // without it there are no candidates
	var candidates []controlGroup
	name := "holdfast-test-" + randomWord()
	for line := range strings.Lines(string(own)) {
		if _, group, ok := strings.Cut(strings.TrimSpace(line), ":memory:"); ok {
			candidates = append(candidates, controlGroup{filepath.Join("/sys/fs/cgroup/memory", group, name), "memory.limit_in_bytes", "memory.oom_control", "memory.swappiness", "rss"})
		} else if group, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
			// In version 2 a group with processes cannot limit its children, but its parent can.
			for _, parent := range []string{group, filepath.Dir(group)} {
				candidates = append(candidates, controlGroup{filepath.Join("/sys/fs/cgroup", parent, name), "memory.max", "memory.events", "memory.swap.max", "anon"})
			}
		}
	}
	var failures []error
	for _, g := range candidates {
		err := os.Mkdir(g.directory, 0o755)
		if err == nil {
			if err = g.write(g.limitFile, memoryLimit); err == nil {
				g.write(g.swapFile, 0) // missing where the kernel has no swap
				t.Cleanup(func() {
					eventually(t, readyLimit, "the control group stays", func() error { return os.Remove(g.directory) })
				})
				return &g, nil
			}
			os.Remove(g.directory)
		}
		failures = append(failures, err)
	}
	return nil, fmt.Errorf("a memory limit takes root or a delegated cgroup v2: %v", failures)
}

func (g *controlGroup) write(file string, value int64) error {
	f, err := os.OpenFile(filepath.Join(g.directory, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(f, value)
	return errors.Join(err, f.Close())
}

func (g *controlGroup) wrapper() []string {
	return []string{"sh", "-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, g.directory}
}

func (g *controlGroup) setLimit(t *testing.T, bytes int64) {
	t.Helper()
	must(t, g.write(g.limitFile, bytes))
}

func (g *controlGroup) usedBytes() int64 {
	stat := filepath.Join(g.directory, "memory.stat")
	return readNumber(stat, g.anonymous) + readNumber(stat, "shmem")
}

func (g *controlGroup) kills() int64 {
	return readNumber(filepath.Join(g.directory, g.eventsFile), "oom_kill")
}

// readNumber reads a line "key number" of a file. It returns 0 if there is none.
func readNumber(file, key string) int64 {
	text, _ := os.ReadFile(file)
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == key {
			n, _ := strconv.ParseInt(words[1], 10, 64)
			return n
		}
	}
	return 0
}
