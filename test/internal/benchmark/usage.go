package benchmark

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

// Usage is what some nodes have used together.
type Usage struct {
	Elapsed, Processor time.Duration
	Written, Read      int64 // bytes of disk traffic that the kernel charges to them; it counts none on tmpfs
	Resident           int64 // bytes of memory that they have at the end
	Anonymous          int64 // the part of Resident that is not the page cache of a file, such as the program
}

// Rate is how many of so many things there were in each second.
func (u Usage) Rate(count int) float64 { return float64(count) / u.Elapsed.Seconds() }

// ProcessorEach is the processor time for each of so many things, in seconds.
func (u Usage) ProcessorEach(count int) float64 { return u.Processor.Seconds() / float64(count) }

// UsedBy returns what the nodes have used since their start. Elapsed is zero.
func UsedBy(nodes ...*servers.Node) (u Usage) {
	for _, n := range nodes {
		pid := n.Process.PID()
		u.Processor += ProcessorTime(n)
		u.Written += must.Get(ProcBytes(pid, "io", "write_bytes"))
		u.Read += must.Get(ProcBytes(pid, "io", "read_bytes"))
		u.Resident += must.Get(ProcBytes(pid, "status", "VmRSS"))
		u.Anonymous += must.Get(ProcBytes(pid, "status", "RssAnon"))
	}
	return u
}

// Meter begins a measurement. The result returns what the nodes have used since then.
func Meter(nodes ...*servers.Node) (read func() Usage) {
	before, began := UsedBy(nodes...), time.Now()
	return func() Usage {
		elapsed := time.Since(began)
		u := UsedBy(nodes...)
		u.Elapsed, u.Processor, u.Written, u.Read = elapsed, u.Processor-before.Processor, u.Written-before.Written, u.Read-before.Read
		return u
	}
}

// ProcessorTime is the user and system time of a node. /proc/PID/stat would be too coarse for an idle one.
func ProcessorTime(n *servers.Node) time.Duration {
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^n.Process.PID()<<3|2), &used); err != nil { // the clock of clock_getcpuclockid(3)
		must.Fail("read the processor time of %s: %w\n%s", n.Name, err, n.LastLines(15))
	}
	return time.Duration(used.Nano())
}

// ProcBytes reads a number of bytes from a file in /proc/PID.
func ProcBytes(pid int, file, key string) (int64, error) {
	number, isKiB := strings.CutSuffix(Field(fmt.Sprintf("/proc/%d/%s", pid, file), key), " kB")
	bytes, err := strconv.ParseInt(number, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("/proc/%d/%s has no %s; the process may have ended", pid, file, key)
	}
	if isKiB {
		bytes <<= 10
	}
	return bytes, nil
}

// Field is the first value of a key in a file of "key: value" lines, or "unknown".
func Field(file, key string) string {
	text, _ := os.ReadFile(file) // a missing file has no key
	for line := range strings.Lines(string(text)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == key {
			return strings.TrimSpace(value)
		}
	}
	return "unknown"
}
