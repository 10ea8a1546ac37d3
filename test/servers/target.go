package servers

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Target is one kind of server.
type Target struct {
	Name   string // on command lines
	Title  string // in tables
	Source string // the package that its binary is built from

	// Configure writes the configuration of a member and returns the arguments
	// that make the binary run it.
	Configure func(*Cluster, *Member) ([]string, error)
}

const natsSource = "github.com/nats-io/nats-server/v2"

// Targets are all of them, Holdfast first.
var Targets = []*Target{
	{"holdfast", "Holdfast", "holdfast", (*Cluster).Configure},
	{"always", "JetStream, `sync_interval: always`", natsSource, configureNATS("always")},
	{"default", "JetStream, default sync", natsSource, configureNATS("")},
}

// Named is the target of that name, nil if there is none.
func Named(name string) *Target {
	for _, t := range Targets {
		if t.Name == name {
			return t
		}
	}
	return nil
}

// Names are the names of all targets.
func Names() []string {
	var names []string
	for _, t := range Targets {
		names = append(names, t.Name)
	}
	return names
}

// Build makes a binary of a package, statically linked as it is shipped, of the
// module in a folder ("": the one around us). Flags are further ones of `go build`.
// In a program with the race detector, Holdfast gets it too; see [Races].
func Build(ctx context.Context, module, program, source string, flags ...string) error {
	if err := watchRaces(program, source); err != nil {
		return err
	}
	root, err := filepath.Abs(cmp.Or(module, ModuleRoot()))
	if err != nil {
		return err
	}
	return BuildOnce(fmt.Sprintf("%q %q %q", root, source, flags), program, func() error {
		return compile(ctx, module, program, source, flags)
	})
}

func compile(ctx context.Context, module, program, source string, flags []string) error {
	arguments, cgo := append([]string{"build", "-trimpath", "-buildvcs=false", "-ldflags=-w", "-o", program}, flags...), "CGO_ENABLED=0"
	if detectsRaces(source) {
		arguments, cgo = append(arguments, "-race"), "CGO_ENABLED=1"
	}
	command := exec.CommandContext(ctx, "go", append(arguments, source)...)
	command.Dir = module
	command.Env = append(os.Environ(), cgo)
	if out, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", source, err, out)
	}
	return nil
}

// ModuleRoot is the directory with the go.mod around the working directory.
func ModuleRoot() string {
	directory, _ := os.Getwd()
	for directory != filepath.Dir(directory) {
		if _, err := os.Stat(filepath.Join(directory, "go.mod")); err == nil {
			break
		}
		directory = filepath.Dir(directory)
	}
	return directory
}
