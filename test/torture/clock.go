package main

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"holdfast/test/servers"
)

const (
	day  = 24 * time.Hour
	week = 7 * day
)

//go:embed testdata/clock.*.txt
var clockSources embed.FS

// buildWithClock builds Holdfast for amd64 with clocks that a [clock] can move. revision is "" for the working tree.
//
// An overlay adds two files to the package main. They replace the function through which the Go runtime reads the
// kernel's clocks. So no source changes, an old revision works too, and the build cache serves every other package.
func buildWithClock(ctx context.Context, revision, program string) error {
	return servers.BuildOnce("movable clocks at "+revision, program, func() error { return buildWithOverlay(ctx, revision, program) })
}

func buildWithOverlay(ctx context.Context, revision, program string) error {
	replace := map[string]string{}
	for _, name := range []string{"clock.go", "clock.s"} {
		text, err := clockSources.ReadFile("testdata/" + name + ".txt")
		if err != nil {
			return err
		}
		added := "movable_" + name // relative to the module's root, where the build runs
		replace[added] = program + "." + name
		if err := os.WriteFile(replace[added], text, 0o644); err != nil {
			return err
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	if err := os.WriteFile(program+".json", overlay, 0o644); err != nil {
		return err
	}
	flag := "-overlay=" + program + ".json"
	if revision != "" {
		return servers.BuildRevision(ctx, revision, program, flag)
	}
	return servers.Build(ctx, servers.ModuleRoot(), program, servers.Targets[0].Source, flag)
}

// clock has the seconds by which a machine's clocks are ahead of the kernel's. It lies in a file that the machine's
// processes map too, so a change takes effect at once.
type clock struct{ date, monotonic atomic.Int64 }

// newClock returns the clock of the processes that start in a directory. It stays mapped until this program ends.
func newClock(directory string) (*clock, error) {
	const size = unsafe.Sizeof(clock{})
	file, err := os.Create(filepath.Join(directory, "clock"))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	err = file.Truncate(int64(size))
	memory, mapErr := syscall.Mmap(int(file.Fd()), 0, int(size), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err := errors.Join(err, mapErr); err != nil {
		return nil, err
	}
	return (*clock)(unsafe.Pointer(&memory[0])), nil
}

// pass lets time go by. A running process sees it as a pause of that length, after which its timers are due.
func (c *clock) pass(d time.Duration) {
	c.date.Add(int64(d.Seconds()))
	c.monotonic.Add(int64(d.Seconds()))
}

// setWrong makes the date so much later than the true one. Zero corrects it, as NTP does.
func (c *clock) setWrong(by time.Duration) { c.date.Store(c.monotonic.Load() + int64(by.Seconds())) }

// trueDate is what a right clock shows.
func (c *clock) trueDate() time.Time {
	return time.Now().Add(time.Duration(c.monotonic.Load()) * time.Second)
}
