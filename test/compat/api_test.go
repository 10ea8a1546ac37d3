package compat

import (
	"flag"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
)

var record = flag.Bool("record", false, "if nothing released is broken, make today's API the baseline")

const (
	root   = "../.."
	apiDir = "testdata/api"
)

// allowed are the beginnings of apidiff's messages that do not break the promise.
var allowed = []string{
	// These constants state the current format, so they rise with every new format.
	"holdfast/protocol: MaxLevel: value changed",
	"holdfast/protocol: WireVersion: value changed",
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

// dependOnSources keeps `go test` from reusing a cached result after the sources have
// changed. It knows the files that a test looks at, but not those that a child process reads.
func dependOnSources(t *testing.T) {
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && path != root && strings.HasPrefix(entry.Name(), ".") {
			return fs.SkipDir
		}
		return err // reading a directory makes the size and time of each of its files count
	})
	if err != nil {
		t.Fatal(err)
	}
}

func readRelease(t *testing.T) Outlines {
	t.Helper()
	release := Outlines{}
	err := fs.WalkDir(os.DirFS(apiDir), ".", func(name string, _ fs.DirEntry, err error) error {
		if path, ok := strings.CutSuffix(name, ".txt"); ok && err == nil {
			release["holdfast/"+path], err = os.ReadFile(filepath.Join(apiDir, name))
		}
		return err
	})
	if err != nil || len(release) == 0 && !*record {
		t.Fatalf("no baseline in %s: %v", apiDir, err)
	}
	return release
}

func loadModule(t *testing.T) *Module {
	t.Helper()
	module, err := Load("holdfast", root)
	if err != nil {
		t.Fatal(err)
	}
	return module
}

func TestReleasedAPI(t *testing.T) {
	t.Parallel()
	dependOnSources(t)
	module := loadModule(t)
	breaks, err := module.Breaks(readRelease(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, change := range breaks {
		if !slices.ContainsFunc(allowed, func(prefix string) bool { return strings.HasPrefix(change, prefix) }) {
			t.Errorf("%s (this was released: keep it, and add the new form beside it)", change)
		}
	}
	if *record && !t.Failed() {
		for path, source := range must(module.Record()) {
			writeFile(t, filepath.Join(apiDir, strings.TrimPrefix(path, "holdfast/")+".txt"), string(source))
		}
	}
}

// loadExample compiles a module of the given files, each the only one of its package.
func loadExample(t *testing.T, packages map[string]string) *Module {
	t.Helper()
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "go.mod"), "module example\n\ngo 1.26\n")
	for path, source := range packages {
		writeFile(t, filepath.Join(dir, path, "source.go"), source)
	}
	module, err := Load("example", dir)
	if err != nil {
		t.Fatal(err)
	}
	return module
}

const exampleStore = `package store
import "time"
const (Limit = 4; Half = 0.5; Mark = 'x'; Name = "n"; Wait = time.Second)
var Ready <-chan struct{}
type Key struct { ID int; hidden string }
func (Key) Valid() bool { return true }
type Store struct { counter; Keys map[int][]*Key; data []byte }
func (*Store) Get(Key, ...string) (cursor, error) { return cursor{}, nil }
type counter struct { Count [2]int }
func (*counter) Reset() {}
type cursor struct { At int }
type Reader interface { error; Read() Key }
type Command interface { apply(*Store) }
type Put struct{}
func (Put) apply(*Store) {}
type List[T any] struct { Items []T }
func (l *List[T]) First() T { return l.Items[0] }
func Sum[T ~int | int64](List[T]) {}
`

var example = map[string]string{
	"store":  exampleStore,
	"client": "package client\nimport \"example/store\"\ntype Key = store.Key\nfunc Open(func(store.Key)) *store.Store { return nil }",
	"extra":  "package extra\nfunc Help() {}",
	"tests":  "package tests",
	"tool":   "package main\nfunc Exported() {}\nfunc main() {}",
}

func TestAnOutlineHasTheAPIOfItsPackage(t *testing.T) {
	t.Parallel()
	module := loadExample(t, example)
	outlined := must(module.check(must(module.Record())))
	if got := slices.Sorted(maps.Keys(outlined)); !slices.Equal(got, []string{"example/client", "example/extra", "example/store"}) {
		t.Errorf("outlined %v", got)
	}
	for path, pkg := range outlined {
		for _, change := range apidiff.Changes(module.public[path], pkg).Changes {
			t.Errorf("%s: %s", path, change.Message)
		}
	}
}

func TestBreaksAreFoundAndMovesAreAccepted(t *testing.T) {
	t.Parallel()
	release := must(loadExample(t, example).Record())

	// inPlace edits the package store. moved also moves its code to an internal package,
	// renames a type there, leaves aliases, and moves the packages that have no API.
	inPlace := func(store string) map[string]string {
		packages := maps.Clone(example)
		packages["store"] = store
		return packages
	}
	moved := func(store string) map[string]string {
		packages := inPlace(`package store
import core "example/store/internal/core"
const (Limit = core.Limit; Half = core.Half; Mark = core.Mark; Name = core.Name; Wait = core.Wait)
var Ready = core.Ready
type (Key = core.Ident; Store = core.Store; Reader = core.Reader; Command = core.Command; Put = core.Put)
type List[T any] = core.List[T]
func Sum[T ~int | int64](List[T]) {}`)
		packages["store/internal/core"] = strings.NewReplacer("Keys", "Keys", "Key", "Ident").Replace(store)
		for _, path := range []string{"tool", "tests"} {
			packages["test/"+path] = packages[path]
			delete(packages, path)
		}
		return packages
	}
	additions := strings.Replace(exampleStore, "ID int;", "ID int; Added int;", 1) + "func (*Store) Close() {}\nfunc New() {}"
	damaged := strings.NewReplacer(
		"Limit = 4", "Limit = 5", "func (Key) Valid() bool { return true }", "", "hidden string", "hidden []byte",
		"...string", "string", "func (*counter) Reset() {}", "", "At int", "", "Read() Key", "Read() Key; Close()",
		"func (Put) apply(*Store) {}", "", "Items []T", "Items map[int]T",
	).Replace(exampleStore)
	damage := []string{"Limit: value changed", "Valid: removed", "old is comparable, new is not", "Get: changed", "Reset",
		"At: removed", "Reader.Close: added", "Put: no longer implements Command", "Items: changed"}
	removals := inPlace(strings.Replace(exampleStore, "var Ready", "var ready", 1))
	delete(removals, "extra")

	for name, c := range map[string]struct {
		packages map[string]string
		want     []string
	}{
		"additions":          {inPlace(additions), nil},
		"moved":              {moved(additions), nil},
		"changes":            {inPlace(damaged), damage},
		"changes when moved": {moved(damaged), damage},
		"removals":           {removals, []string{"example/store: Ready: removed", "example/extra: package removed"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			breaks, err := loadExample(t, c.packages).Breaks(release)
			if err != nil {
				t.Fatal(err)
			}
			got := strings.Join(breaks, "\n")
			if c.want == nil && got != "" {
				t.Errorf("reported:\n%s", got)
			}
			for _, want := range c.want {
				if !strings.Contains(got, want) {
					t.Errorf("%q is not among:\n%s", want, got)
				}
			}
		})
	}
}
