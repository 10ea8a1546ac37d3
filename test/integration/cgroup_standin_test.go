package integration

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/host/mounts"
)

// standInGroup takes the place of a control group. It is a directory that the node sees at /sys/fs/cgroup, in a mount
// namespace of its own. The node reads its limit there, but the kernel does not enforce it.
type standInGroup struct {
	directory string
	store     string // the node's
}

func newStandInGroup(t *testing.T, store string) *standInGroup {
	t.Helper()
	g := &standInGroup{directory: t.TempDir(), store: store}
	must(t, os.Mkdir(filepath.Join(g.directory, "memory"), 0o755))
	g.setLimit(t, memoryLimit)
	runOrSkip(t, append(g.wrapper(), "true")...)
	return g
}

// setLimit writes the files of both versions, because the node looks for the one that the kernel has.
func (g *standInGroup) setLimit(t *testing.T, bytes int64) {
	t.Helper()
	next := filepath.Join(g.directory, "next")
	for _, file := range []string{"memory.max", "memory/memory.limit_in_bytes"} {
		must(t, os.WriteFile(next, strconv.AppendInt(nil, bytes, 10), 0o644))
		must(t, os.Rename(next, filepath.Join(g.directory, file))) // an empty file would mean no limit
	}
}

func (g *standInGroup) wrapper() []string {
	const script = `echo $$ > "$0/pid" && mount --bind "$0" /sys/fs/cgroup && exec setpriv --pdeathsig KILL "$@"`
	return []string{"unshare", "-r", "-m", "sh", "-c", script, g.directory}
}

// usedBytes leaves out the resident pages of mapped files, because the kernel would reclaim them at a real limit.
func (g *standInGroup) usedBytes() int64 {
	pid, _ := os.ReadFile(filepath.Join(g.directory, "pid")) // without a process, the number is 0
	used := readNumber(filepath.Join("/proc", strings.TrimSpace(string(pid)), "status"), "RssAnon:") << 10
	if !mounts.IsInMemory(g.store) {
		return used
	}
	_ = filepath.Walk(g.store, func(_ string, info fs.FileInfo, err error) error {
		if err == nil { // files come and go
			used += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return nil
	})
	return used
}

func (g *standInGroup) kills() int64 { return 0 }
