package node

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server/sysmem"

	"holdfast/node/member"
)

// usableMemory is how many bytes of memory this process may use: what the machine has, or
// its control group allows. Zero: not known.
func usableMemory() int64 {
	groups, _ := os.ReadFile("/proc/self/cgroup") // there may be none
	return allowedMemory(sysmem.Memory(), "/sys/fs/cgroup", string(groups))
}

// limitsRuntime is set once LimitMemory has set the limit of the Go runtime, which is one for the
// whole process. The node then keeps that limit up to date.
var limitsRuntime atomic.Bool

// LimitMemory has Go collect garbage before this process takes more than five eighths of the
// memory that it may use, unless GOMEMLIMIT says when. By itself Go lets the memory double
// first, and a small machine may not have that. The rest is for the system, and for the cache
// of the store. Where more than that is in use, Go takes up to half of the processor time in
// vain; without a limit such a node would be killed.
func LimitMemory() {
	if memory := usableMemory(); memory > 0 && os.Getenv("GOMEMLIMIT") == "" {
		limitsRuntime.Store(true)
		debug.SetMemoryLimit(runtimeLimit(memory, 0))
	}
}

// runtimeLimit is the limit of the Go runtime when so many bytes of the memory hold files.
func runtimeLimit(memory, files int64) int64 { return max(memory-files, memory/4) / 8 * 5 }

// watchMemory returns member.Options.Memory. Each call has the limit read again for the next one,
// so a change of MemoryMax= takes effect without a restart. That happens beside the loop: the
// kernel may keep a reader of control groups waiting.
func watchMemory(storeInMemory bool) func(storeBytes int64) member.Memory {
	var limit atomic.Int64
	var reading atomic.Bool
	limit.Store(usableMemory())
	return func(storeBytes int64) member.Memory {
		memory := limit.Load()
		if reading.CompareAndSwap(false, true) {
			go func() {
				limit.Store(usableMemory())
				reading.Store(false)
			}()
		}
		if !storeInMemory {
			storeBytes = 0
		}
		if memory > 0 && limitsRuntime.Load() {
			debug.SetMemoryLimit(runtimeLimit(memory, storeBytes))
		}
		return member.Memory{Limit: memory, HoldsStore: storeInMemory}
	}
}

// bufferBytes is the size of a buffer that has so many bytes on a machine with 2 GiB or more, and
// less in proportion on a smaller one.
func bufferBytes(full int, memory int64) int {
	const ampleMiB = 2048
	if memory <= 0 {
		return full
	}
	return int(int64(full) * min(max(memory>>20, 1), ampleMiB) / ampleMiB)
}

// allowedMemory returns the least of the given memory and the limits of the control groups that
// groups names, and of those that they are in. Root is where they are mounted. memory.high counts
// like memory.max: beyond it the kernel all but stops a process whose memory it cannot reclaim.
func allowedMemory(memory int64, root, groups string) int64 {
	lower := func(text string) {
		if limit, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64); err == nil && limit > 0 { // or "max"
			memory = min(memory, limit)
		}
	}
	for line := range strings.Lines(groups) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		mount, files := root, []string{"memory.max", "memory.high"}
		if slices.Contains(strings.Split(controllers, ","), "memory") { // version 1
			mount, files = filepath.Join(root, "memory"), []string{"memory.limit_in_bytes"}
			if _, err := os.Stat(filepath.Join(mount, group)); err != nil || group == "/" { // in a container
				lower(inheritedLimit(mount))
			}
		} else if controllers != "" {
			continue
		}
		for group, more := filepath.Join("/", group), true; more; group, more = filepath.Dir(group), group != "/" {
			for _, file := range files {
				text, _ := os.ReadFile(filepath.Join(mount, group, file)) // not every group has it
				lower(string(text))
			}
		}
	}
	return memory
}

// inheritedLimit is the limit that a group of version 1 has from the groups above it, which a
// container does not see.
func inheritedLimit(directory string) string {
	text, _ := os.ReadFile(filepath.Join(directory, "memory.stat"))
	_, rest, _ := strings.Cut(string(text), "hierarchical_memory_limit ")
	limit, _, _ := strings.Cut(rest, "\n")
	return limit
}
