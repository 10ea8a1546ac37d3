package architecture

import (
	"bytes"
	"cmp"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/test/tier"
)

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// TestTheProgramCompilesFor32BitARM finds constants that overflow an int, and system types that
// are narrower there. It type-checks the sources, and skips the function bodies of dependencies,
// because a real cross build takes minutes.
func TestTheProgramCompilesFor32BitARM(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	list := exec.Command("go", "list", "-deps", "-json=ImportPath,ImportMap,Dir,GoFiles", "holdfast")
	list.Env, list.Stderr = append(os.Environ(), "GOOS=linux", "GOARCH=arm", "CGO_ENABLED=0"), t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	positions, checked := token.NewFileSet(), map[string]*types.Package{"unsafe": types.Unsafe}
	for packages := json.NewDecoder(bytes.NewReader(out)); packages.More(); { // dependencies come first
		var p struct {
			ImportPath, Dir string
			ImportMap       map[string]string
			GoFiles         []string
		}
		if err := packages.Decode(&p); err != nil {
			t.Fatal(err)
		}
		if checked[p.ImportPath] != nil {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, file)
		}
		config := types.Config{
			Sizes:            types.SizesFor("gc", "arm"),
			IgnoreFuncBodies: !strings.HasPrefix(p.ImportPath+"/", "holdfast/"),
			Importer:         importerFunc(func(path string) (*types.Package, error) { return checked[cmp.Or(p.ImportMap[path], path)], nil }),
			Error:            func(err error) { t.Error(err) },
		}
		checked[p.ImportPath], _ = config.Check(p.ImportPath, positions, files, nil) // Error has reported all
	}
	if checked["holdfast/wal"] == nil {
		t.Error("the store was not checked")
	}
}
