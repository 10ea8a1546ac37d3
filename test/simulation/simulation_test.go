package simulation

import (
	"flag"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/test/tier"
)

var (
	replay = flag.Uint64("seed", 0, "replay this seed with a readable trace")
	hunt   = flag.Duration("hunt", 0, "try fresh seeds for so long")
)

// TestMain tunes the garbage collector, and limits the parallel tests. It also removes what interrupted runs
// have left on the RAM disk.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // saves a fifth of the processor time; no run depends on the real heap
	// Parallel tests share the RAM disk, which may be small. The command line can still ask for more.
	if err := flag.Set("test.parallel", "2"); err != nil {
		panic(err)
	}
	removeLeft(inMemory)
	os.Exit(m.Run())
}

const (
	inMemory     = "/dev/shm"
	folderPrefix = "holdfast-simulation-"
)

// folder returns the directory for the stores of a run, in memory if the system has a RAM disk. Tests run in
// parallel, so each test has its own directories.
func folder(t testing.TB, seed uint64) string {
	base := inMemory
	if _, err := os.Stat(base); err != nil {
		base = t.TempDir()
	}
	return filepath.Join(base, fmt.Sprintf("%s%d-%08x-%d", folderPrefix, os.Getpid(), crc32.ChecksumIEEE([]byte(t.Name())), seed))
}

// removeLeft removes the folders of processes that are gone.
func removeLeft(base string) {
	folders, _ := filepath.Glob(filepath.Join(base, folderPrefix+"*")) // no pattern is wrong here
	for _, folder := range folders {
		var pid int
		if _, err := fmt.Sscanf(filepath.Base(folder), folderPrefix+"%d-", &pid); err == nil && syscall.Kill(pid, 0) == syscall.ESRCH {
			_ = os.RemoveAll(folder) // the next run will try again
		}
	}
}

func TestFoldersOfDeadProcessesGo(t *testing.T) {
	ended := exec.Command("true")
	if err := ended.Run(); err != nil {
		t.Fatal(err)
	}
	base := t.TempDir()
	for _, pid := range []int{ended.Process.Pid, os.Getpid()} {
		if err := os.Mkdir(filepath.Join(base, fmt.Sprintf("%s%d-1", folderPrefix, pid)), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	removeLeft(base)
	left, err := os.ReadDir(base)
	if err != nil || len(left) != 1 || left[0].Name() != fmt.Sprintf("%s%d-1", folderPrefix, os.Getpid()) {
		t.Errorf("these are left: %v, %v", left, err)
	}
}

// campaign makes runs and adds up what was simulated.
type campaign struct {
	testing.TB
	runs, faults, acked, foundings int
	seen                           map[string]int // see checks.saw
	virtual                        time.Duration
	slowest                        int // ticks until everything was live again
}

func newCampaign(t testing.TB) *campaign { return &campaign{TB: t, seen: map[string]int{}} }

func (c *campaign) run(seed uint64) {
	r := Run(Options{Seed: seed, Folder: folder(c, seed)})
	c.runs++
	c.faults += r.Faults
	c.acked += r.Acked
	c.foundings += r.Foundings
	for what, times := range r.Seen {
		c.seen[what] += times
	}
	c.virtual += r.Virtual
	c.slowest = max(c.slowest, r.QuietTicks)
	if r.Err != nil {
		c.Errorf("%s\n%v\nReplay it with a readable trace: make simulate SEED=%d", r.Description, r.Err, seed)
	} else if testing.Verbose() {
		c.Logf("SEED=%d %s", seed, r.Description)
	}
}

func (c *campaign) report() {
	fmt.Printf("simulated %s of cluster time in %d runs: %d faults, %d foundings, %d messages acknowledged; all live again within %d ticks of %d\n",
		c.virtual.Round(time.Second), c.runs, c.faults, c.foundings, c.acked, c.slowest, quietTicks)
	for _, what := range sortedKeys(c.seen) {
		fmt.Printf("%6d times a %s\n", c.seen[what], what)
	}
}

// The long tier runs the seeds from 1 to fixedSeeds. Those up to firstSeeds reach every rare event.
const quickSeeds, firstSeeds, fixedSeeds = 6, 20, 32

func TestClustersComeBackAndLoseNothing(t *testing.T) {
	t.Parallel()
	c := newCampaign(t)
	defer c.report()
	for seed := uint64(1); seed <= quickSeeds; seed++ {
		c.run(seed)
	}
	if testing.Short() {
		return
	}
	for seed := uint64(quickSeeds + 1); seed <= firstSeeds; seed++ {
		c.run(seed)
	}
	for _, what := range []string{
		"live message was written again",
		"checkpoint was made in a store with compressed packs",
		"process was killed in the middle of a checkpoint",
		"process was killed while it let dead entries go",
		"copy went on after its link broke",
		"rollup was made in steps",
		"message ended by its own time to live",
		"marker told of a message that ended",
		"consumer was paused",
		"consumer was reset",
		"consumer counted an intended loss",
		"consumer counted a loss that nobody intended",
		"stream was refused by a limit of its account",
		"client was pinned",
		"message went to a client that wants others to wait",
	} {
		if c.seen[what] == 0 {
			t.Errorf("no %s", what)
		}
	}
}

func TestFurtherSeeds(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCampaign(t)
	defer c.report()
	for seed := uint64(firstSeeds + 1); seed <= fixedSeeds; seed++ {
		c.run(seed)
	}
	// Low seeds keep their traces, so only high seeds have every kind of client.
	for seed := uint64(1001); seed <= 1010; seed++ {
		c.run(seed)
	}
}

// TestReplay is `make simulate SEED=…`.
func TestReplay(t *testing.T) {
	if *replay == 0 {
		t.Skip("run by make simulate")
	}
	r := Run(Options{Seed: *replay, Folder: folder(t, *replay), Out: os.Stdout})
	fmt.Println(r.Description)
	if r.Err != nil {
		text, _, _ := strings.Cut(r.Err.Error(), "\n")
		t.Fatal(text)
	}
}

// TestHunt is `make simulate-long MINUTES=…`.
func TestHunt(t *testing.T) {
	if *hunt == 0 {
		t.Skip("run by make simulate-long")
	}
	c := newCampaign(t)
	defer c.report()
	end := time.Now().Add(*hunt)
	first := uint64(time.Now().UnixNano()) % 1_000_000_000 * 1000
	t.Logf("fresh seeds from %d on", first)
	for seed := first; time.Now().Before(end); seed++ {
		c.run(seed)
	}
}
