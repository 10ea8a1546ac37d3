package servers

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"holdfast/test/ramdisk"
)

// Timeout bounds a start, or any other wait, on a busy machine. It finds a wedge, and says nothing about speed.
const Timeout = 2 * time.Minute

// Owner is whoever a server belongs to, and ends with: a testing.TB, or [Shared].
type Owner interface {
	Helper()
	TempDir() string
	Cleanup(func())
	Failed() bool
	Logf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// Shared owns the servers that the tests of a package share. They end when [RunTests] returns. A failure to start
// one ends the process.
var Shared Owner = &shared

var shared packageOwner

// parallelTests replaces the default of -parallel, the number of processors, because these tests mostly wait.
const parallelTests = "6"

// RunTests is the body of TestMain in a package whose tests start servers. It keeps their stores in RAM, and returns
// the exit code.
func RunTests(m interface{ Run() int }) int {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		if err := flag.Set("test.parallel", parallelTests); err != nil {
			shared.Fatalf("%v", err)
		}
	}
	ramdisk.Use()
	code := m.Run()
	shared.end(code != 0)
	return code
}

type packageOwner struct {
	mu       sync.Mutex
	cleanups []func()
	failed   bool
}

func (*packageOwner) Helper() {}

func (o *packageOwner) TempDir() string {
	directory, err := os.MkdirTemp("", "holdfast-shared-")
	if err != nil {
		o.Fatalf("%v", err)
	}
	o.Cleanup(func() { _ = os.RemoveAll(directory) })
	return directory
}

func (o *packageOwner) Cleanup(cleanup func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.cleanups = append(o.cleanups, cleanup)
}

func (o *packageOwner) Failed() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.failed
}

func (*packageOwner) Logf(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }

func (o *packageOwner) Fatalf(format string, args ...any) {
	o.Logf(format, args...)
	o.end(true)
	os.Exit(1)
}

// end runs the cleanups, the last one first.
func (o *packageOwner) end(failed bool) {
	o.mu.Lock()
	cleanups := o.cleanups
	o.cleanups, o.failed = nil, failed
	o.mu.Unlock()
	for _, cleanup := range slices.Backward(cleanups) {
		cleanup()
	}
}
