package main

import (
	"bufio"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/test/servers"
)

// unit says how a figure is shown and compared.
type unit struct {
	layout string
	scale  float64
	higher bool // more is better
}

var (
	perSecond    = &unit{"%.0f/s", 1, true}
	fewPerSecond = &unit{"%.1f/s", 1, true}
	seconds      = &unit{"%.2f s", 1, false}
	milliseconds = &unit{"%.1f ms", 1e3, false}
	microseconds = &unit{"%.1f µs", 1e6, false}
	megabytes    = &unit{"%.1f MB", 1e-6, false}
	mebibytes    = &unit{"%.1f MiB", 1.0 / (1 << 20), false}
	times        = &unit{"%.2f", 1, false} // unlike a factor, it stays beside its load
	percent      = &unit{"%.2f %%", 100, false}
	share        = &unit{"%.0f %%", 100, true}
	kibibytes    = &unit{"%.2f KiB", 1.0 / 1024, false}
	factor       = &unit{"%.2f", 1, false}
	number       = &unit{"%.0f", 1, false}
)

func (u *unit) format(value float64) string { return fmt.Sprintf(u.layout, value*u.scale) }

// figure is one row of the table.
type figure struct {
	load, detail string
	unit         *unit
}

func (f figure) title() string {
	if f.detail == "" {
		return f.load
	}
	return f.load + ": " + f.detail
}

// results are the figures of all turns.
type results struct {
	targets []*servers.Target
	figures []figure // in the order of their first measurement
	values  map[figure]map[*servers.Target][]float64
}

func newResults(targets []*servers.Target) *results {
	return &results{targets: targets, values: map[figure]map[*servers.Target][]float64{}}
}

func (r *results) add(t *servers.Target, f figure, value float64) {
	if r.values[f] == nil {
		r.figures, r.values[f] = append(r.figures, f), map[*servers.Target][]float64{}
	}
	r.values[f][t] = append(r.values[f][t], value)
}

// ownTables are the headings of the tables that follow the main one, with the names of their loads.
var ownTables = []struct {
	heading string
	loads   []string
}{
	{"Readers", []string{"list", "get4k", "get32m", "replay"}},
	{"Steady load", []string{"steady"}},
}

// table is Markdown: the main table, and those of ownTables. It leaves out any without figures.
func (r *results) table() string {
	rest, own := slices.Clone(r.figures), ""
	for _, table := range ownTables {
		belongs := func(f figure) bool {
			return slices.ContainsFunc(loads, func(l load) bool { return l.title == f.load && slices.Contains(table.loads, l.name) })
		}
		figures := slices.DeleteFunc(slices.Clone(rest), func(f figure) bool { return !belongs(f) })
		rest = slices.DeleteFunc(rest, belongs)
		if len(figures) > 0 {
			own += "\n" + table.heading + ":\n\n" + r.tableOf(figures)
		}
	}
	if len(rest) == 0 {
		return own
	}
	return r.tableOf(rest) + own
}

// tableOf has a column of medians for each target, and for all but the first a column that says how
// many times better the first one is. It sorts the loads' main figures to the front.
func (r *results) tableOf(figures []figure) string {
	var b strings.Builder
	b.WriteString("| |")
	for _, t := range r.targets {
		fmt.Fprintf(&b, " %s |", t.Title)
	}
	for _, t := range r.targets[1:] {
		fmt.Fprintf(&b, " × %s |", t.Name)
	}
	b.WriteString("\n| --- |" + strings.Repeat(" ---: |", 2*len(r.targets)-1) + "\n")
	sections := map[*unit]int{factor: 1, microseconds: 2}
	slices.SortStableFunc(figures, func(a, b figure) int { return sections[a.unit] - sections[b.unit] })
	for _, f := range figures {
		fmt.Fprintf(&b, "| %s |", f.title())
		for _, t := range r.targets {
			fmt.Fprintf(&b, " %s |", f.unit.median(r.values[f][t]))
		}
		for _, t := range r.targets[1:] {
			fmt.Fprintf(&b, " %s |", f.unit.ratio(r.values[f][r.targets[0]], r.values[f][t]))
		}
		b.WriteString("\n")
	}
	return b.String()
}

func (u *unit) median(values []float64) string {
	if len(values) == 0 {
		return "–"
	}
	return u.format(median(values))
}

// ratio is how many times better ours is than theirs; less than 1: worse.
func (u *unit) ratio(ours, theirs []float64) string {
	if len(ours) == 0 || len(theirs) == 0 {
		return "–"
	}
	a, b := median(ours), median(theirs)
	if !u.higher {
		a, b = b, a
	}
	if b == 0 {
		return "–"
	}
	return fmt.Sprintf("%.2f×", a/b)
}

// median of at least one value; of an even number, the mean of the two in the middle.
func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	middle := len(sorted) / 2
	if len(sorted)%2 == 1 {
		return sorted[middle]
	}
	return (sorted[middle-1] + sorted[middle]) / 2
}

// quantile is the smallest of the values that at least so many thousandths of them do not exceed.
func quantile(values []float64, thousandths int) float64 {
	rank := (len(values)*thousandths + 999) / 1000
	return slices.Sorted(slices.Values(values))[rank-1]
}

// machine describes what all this ran on.
func machine(d disks, single bool) string {
	nodes := "three nodes"
	if single {
		nodes = "one node"
	}
	return fmt.Sprintf("%d × %s, %s of memory, stores on %s; Linux %s, %s, nats-server %s; %s and the client on this machine",
		runtime.NumCPU(), field("/proc/cpuinfo", "model name"), field("/proc/meminfo", "MemTotal"), d,
		strings.TrimSpace(readFile("/proc/sys/kernel/osrelease")), runtime.Version(), server.VERSION, nodes)
}

// field is the first value of a key in a file of "key : value" lines.
func field(file, key string) string {
	lines := bufio.NewScanner(strings.NewReader(readFile(file)))
	for lines.Scan() {
		if name, value, ok := strings.Cut(lines.Text(), ":"); ok && strings.TrimSpace(name) == key {
			return strings.TrimSpace(value)
		}
	}
	return "unknown"
}

func readFile(name string) string {
	text, err := os.ReadFile(name)
	if err != nil {
		return "unknown"
	}
	return string(text)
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
