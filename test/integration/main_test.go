package integration

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"holdfast/test/servers"
)

// program is the path of the binary under test, built once.
var program string

// targetVariable is the environment variable that chooses what is tested.
const targetVariable = "HOLDFAST_TEST_TARGET"

// underTest is what the binary is: Holdfast, or nats-server for comparison.
var underTest target

func TestMain(m *testing.M) { os.Exit(run(m)) }

// run builds the binary into a folder that goes away with the tests.
func run(m *testing.M) int {
	name := os.Getenv(targetVariable)
	switch name {
	case "", "holdfast":
		underTest = holdfast{}
	case "nats-server":
		underTest = natsServer{}
	default:
		fmt.Fprintf(os.Stderr, "%s=%s: want holdfast or nats-server\n", targetVariable, name)
		return 2
	}
	folder, err := os.MkdirTemp("", "holdfast-integration-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(folder)
	// Another user must be able to run it, see TestStoreNotWritable.
	if err := os.Chmod(folder, 0o755); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	program = filepath.Join(folder, "server")
	if err := servers.Build(context.Background(), "", program, underTest.kind().Source); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	code := servers.RunTests(m)
	if err := servers.Races(folder); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

// noteInputs looks at what the binary was made of. The go command keeps the
// result of a test for as long as the files and variables that the test looked
// at are the same, and it does not see into TestMain.
var noteInputs = sync.OnceFunc(func() {
	os.Getenv(targetVariable)
	filepath.WalkDir("../..", func(path string, entry os.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, ".go") {
			os.Stat(path)
		}
		return nil
	})
})

// requireHoldfast leaves a test out when JetStream stands in for Holdfast.
func requireHoldfast(t *testing.T) {
	t.Helper()
	if _, ok := underTest.(holdfast); !ok {
		t.Skip("about Holdfast itself")
	}
}
