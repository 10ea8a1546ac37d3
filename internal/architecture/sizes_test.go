package architecture

import (
	"bytes"
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// A type or a package above these limits has more than one job. Test files do not count.
const (
	maxMethods      = 100
	maxPackageLines = 6500
)

var (
	// sizeExempt directories, with everything below them, have neither limit.
	sizeExempt = []string{"replication", "wal"}
	// methodLimits are lower limits for the types that are hardest to reason about.
	methodLimits = map[string]int{"mesh.Core": 80}
	// harnesses test the product and are not part of it. They have no limit on lines.
	harnesses = []string{"test"}
)

func within(directory string, roots []string) bool {
	return slices.ContainsFunc(roots, func(root string) bool { return below(directory, root) })
}

// sizes holds the measurements of a module.
type sizes struct {
	lines   map[string]int // by directory
	methods map[string]int // declared ones, by DIRECTORY.TYPE
}

// measure reads the Go files of a module, except for tests and exempt directories.
func measure(module fs.FS) (sizes, error) {
	s := sizes{lines: map[string]int{}, methods: map[string]int{}}
	err := fs.WalkDir(module, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case entry.IsDir() && (entry.Name() == "testdata" || entry.Name()[0] == '.' || within(name, sizeExempt)):
			return fs.SkipDir
		case entry.IsDir() || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(module, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		s.lines[path.Dir(name)] += bytes.Count(source, []byte("\n"))
		for _, declaration := range file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok && f.Recv != nil {
				s.methods[path.Dir(name)+"."+receiverName(f)]++
			}
		}
		return nil
	})
	return s, err
}

// receiverName returns T for a receiver such as T, *T or *T[P].
func receiverName(method *ast.FuncDecl) string {
	for node := range ast.Preorder(method.Recv.List[0].Type) {
		if name, ok := node.(*ast.Ident); ok {
			return name.Name
		}
	}
	return ""
}

// violations describes every type and package that is too large, in sorted order.
func (s sizes) violations() (found []string) {
	for name, count := range s.methods {
		if limit := cmp.Or(methodLimits[name], maxMethods); count > limit {
			found = append(found, fmt.Sprintf("type %s has %d methods, more than %d: move a job to a type of its own", name, count, limit))
		}
	}
	for directory, count := range s.lines {
		if count > maxPackageLines && !within(directory, harnesses) {
			found = append(found, fmt.Sprintf("package %s has %d lines, more than %d: move a component to a package of its own", directory, count, maxPackageLines))
		}
	}
	slices.Sort(found)
	return found
}

func TestTypesAndPackagesStaySmall(t *testing.T) {
	s, err := measure(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	if s.methods["node.Node"] == 0 {
		t.Fatal("found no method of node.Node: this is not the root of the module")
	}
	for _, violation := range s.violations() {
		t.Error(violation)
	}
}

func TestSizeCheckFindsWhatIsTooLarge(t *testing.T) {
	methods := func(receiver string, count int) *fstest.MapFile {
		return &fstest.MapFile{Data: []byte("package p\n" + strings.Repeat("func (r "+receiver+") m() {}\n", count))}
	}
	lines := func(count int) *fstest.MapFile {
		return &fstest.MapFile{Data: []byte("package p" + strings.Repeat("\n", count))}
	}
	s, err := measure(fstest.MapFS{
		"fits/a.go": methods("T", maxMethods), "fits/a_test.go": methods("T", 1), "fits/b.go": methods("U", 1),
		"full/a.go": lines(maxPackageLines), "full/a_test.go": lines(1), "full/below/a.go": lines(1),
		"wal/a.go": methods("T", maxMethods+1), "wal/internal/a.go": lines(maxPackageLines + 1),
		"mesh/a.go":            methods("Core", methodLimits["mesh.Core"]+1),
		"test/simulation/a.go": lines(maxPackageLines + 1),

		"wide/a.go": methods("*T[P]", maxMethods), "wide/b.go": methods("T[P]", 1),
		"walk/a.go": lines(maxPackageLines), "walk/b.go": lines(1),
		"test/soak/a.go": methods("T", maxMethods+1),
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"package walk has 6501 lines", "type mesh.Core has", "type test/soak.T has 101 methods", "type wide.T has 101 methods"}
	if got := s.violations(); !slices.EqualFunc(got, want, strings.HasPrefix) {
		t.Errorf("found %q, want %q", got, want)
	}
}
