package main

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"slices"
	"syscall"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/test/internal/benchmark"
)

var (
	fewPerSecond = &benchmark.Unit{Layout: "%.1f/s", Scale: 1, Higher: true}
	milliseconds = &benchmark.Unit{Layout: "%.1f ms", Scale: 1e3}
	megabytes    = &benchmark.Unit{Layout: "%.1f MB", Scale: 1e-6}
	percent      = &benchmark.Unit{Layout: "%.2f %%", Scale: 100}
	factor       = &benchmark.Unit{Layout: "%.2f", Scale: 1}
	times        = &benchmark.Unit{Layout: "%.2f", Scale: 1} // unlike a factor, it stays beside its load
	number       = &benchmark.Unit{Layout: "%.0f", Scale: 1}
)

// ownTables are the headings of the tables that follow the main one, with the names of their loads.
var ownTables = []struct {
	heading string
	loads   []string
}{
	{"Readers", []string{"list", "get4k", "get32m", "replay"}},
	{"Steady load", []string{"steady"}},
}

// tables returns the main table, and those of ownTables. It leaves out any without figures, and sorts the loads' main
// figures to the front.
func tables(r *benchmark.Results) string {
	rest, own := slices.Clone(r.Figures), ""
	sections := map[*benchmark.Unit]int{factor: 1, benchmark.Microseconds: 2}
	slices.SortStableFunc(rest, func(a, b benchmark.Figure) int { return sections[a.Unit] - sections[b.Unit] })
	for _, table := range ownTables {
		belongs := func(f benchmark.Figure) bool {
			return slices.ContainsFunc(loads, func(l load) bool { return l.title == f.Load && slices.Contains(table.loads, l.name) })
		}
		figures := slices.DeleteFunc(slices.Clone(rest), func(f benchmark.Figure) bool { return !belongs(f) })
		rest = slices.DeleteFunc(rest, belongs)
		if len(figures) > 0 {
			own += "\n" + table.heading + ":\n\n" + r.Table(figures)
		}
	}
	if len(rest) == 0 {
		return own
	}
	return r.Table(rest) + own
}

// machine describes what all this ran on.
func machine(d disks, single bool) string {
	nodes := "three nodes"
	if single {
		nodes = "one node"
	}
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease") // the figures matter more than their description
	return fmt.Sprintf("%d × %s, %s of memory, stores on %s; Linux %s, %s, nats-server %s; %s and the client on this machine",
		runtime.NumCPU(), benchmark.Field("/proc/cpuinfo", "model name"), benchmark.Field("/proc/meminfo", "MemTotal"), d,
		bytes.TrimSpace(kernel), runtime.Version(), server.VERSION, nodes)
}

// fileSystems are names of magic numbers of statfs(2).
var fileSystems = map[int64]string{
	0xef53: "ext4", 0x58465342: "XFS", 0x9123683e: "Btrfs", 0x2fc12fc1: "ZFS",
	0x794c7630: "overlayfs", 0x01021994: "tmpfs",
}

func fileSystem(dir string) string {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil {
		return "unknown"
	}
	if name := fileSystems[int64(s.Type)]; name != "" {
		return name
	}
	return fmt.Sprintf("file system %#x", s.Type)
}
