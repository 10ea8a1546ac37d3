package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// API holds packages by import path.
type API map[string]*types.Package

// Outlines holds the outlines of packages by import path.
type Outlines map[string][]byte

// Module is a compiled Go module.
type Module struct {
	path    string
	dir     string
	public  API                 // the packages that other modules can import and that export a name
	exports map[string]string   // files of export data, by import path
	deps    map[string][]string // what each package imports, also through others
	// importer is the standard library's, which always reads the export data of its own toolchain.
	importer types.Importer
}

// Load compiles the module with that path, whose root is dir.
func Load(path, dir string) (*Module, error) {
	m := &Module{path: path, dir: dir, public: API{}, exports: map[string]string{}, deps: map[string][]string{}}
	m.importer = importer.ForCompiler(token.NewFileSet(), "gc", m.openExportData)
	all, err := m.list("./...")
	if err != nil {
		return nil, err
	}
	var public []string
	for _, p := range all {
		m.deps[p.ImportPath] = p.Deps
		if p.Name != "main" && len(p.GoFiles) > 0 && !slices.Contains(strings.Split(p.ImportPath, "/"), "internal") && !m.isHarness(p.ImportPath) {
			public = append(public, p.ImportPath)
		}
	}
	if err := m.compile(public...); err != nil {
		return nil, err
	}
	for _, path := range public {
		pkg, err := m.importer.Import(path)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(pkg.Scope().Names(), token.IsExported) {
			m.public[path] = pkg
		}
	}
	return m, nil
}

// listedPackage is a part of the output of `go list -json`.
type listedPackage struct {
	ImportPath, Name, Export string
	GoFiles, Deps            []string
}

func (m *Module) list(arguments ...string) (packages []listedPackage, err error) {
	command := exec.Command("go", append([]string{"list", "-buildvcs=false", "-json=ImportPath,Name,Export,GoFiles,Deps"}, arguments...)...)
	var stderr bytes.Buffer
	command.Dir, command.Stderr = m.dir, &stderr
	out, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w\n%s", err, &stderr)
	}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("read the output of go list: %w", err)
		}
		packages = append(packages, p)
	}
	return packages, nil
}

// compile makes the export data of packages and their dependencies available.
func (m *Module) compile(paths ...string) error {
	packages, err := m.list(append([]string{"-export", "-deps"}, paths...)...)
	for _, p := range packages {
		m.exports[p.ImportPath] = p.Export
	}
	return err
}

func (m *Module) openExportData(path string) (io.ReadCloser, error) {
	if m.exports[path] == "" { // the release imports it, and today's code does not
		if err := m.compile(path); err != nil {
			return nil, err
		}
	}
	return os.Open(m.exports[path])
}

// owns reports whether an import path is within the module.
func (m *Module) owns(path string) bool {
	return path == m.path || strings.HasPrefix(path, m.path+"/")
}

// Record outlines the module's whole API, as the baseline for later changes.
func (m *Module) Record() (Outlines, error) { return m.outline(m.public) }

// Breaks returns the changes since a release that can break a program which imports the
// module, each as "PACKAGE: MESSAGE".
func (m *Module) Breaks(release Outlines) (breaks []string, err error) {
	before, after, err := m.align(release)
	if err != nil {
		return nil, err
	}
	for _, path := range slices.Sorted(maps.Keys(before)) {
		if after[path] == nil {
			breaks = append(breaks, path+": package removed")
			continue
		}
		for _, change := range apidiff.Changes(before[path], after[path]).Changes {
			if !change.Compatible {
				breaks = append(breaks, path+": "+change.Message)
			}
		}
	}
	return breaks, nil
}

// Additions returns the exported names that a release lacks, each as "PACKAGE: NAME". They include the new fields and
// methods of released types. A new type stands for its fields and methods.
func (m *Module) Additions(release Outlines) ([]string, error) {
	before, after, err := m.align(release)
	if err != nil {
		return nil, err
	}
	added := map[string]bool{}
	for path, today := range m.public {
		for _, name := range today.Scope().Names() {
			isReleased := before[path] != nil && before[path].Scope().Lookup(name) != nil
			if token.IsExported(name) && !isReleased {
				added[path+": "+name] = true
			}
		}
	}
	for path := range after {
		for _, change := range apidiff.Changes(before[path], after[path]).Changes {
			if name, isAdded := strings.CutSuffix(change.Message, ": added"); isAdded {
				added[path+": "+name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(added)), nil
}

// align returns the API of a release, and today's declarations of the same names.
func (m *Module) align(release Outlines) (before, after API, err error) {
	before, err = m.check(release)
	if err != nil {
		return nil, nil, fmt.Errorf("the released API: %w", err)
	}
	outlines, err := m.outline(before)
	if err != nil {
		return nil, nil, err
	}
	after, err = m.check(outlines)
	if err != nil {
		return nil, nil, fmt.Errorf("today's API: %w", err)
	}
	return before, after, nil
}

// check type-checks outlines. They import each other, and compiled packages of other modules.
func (m *Module) check(outlines Outlines) (API, error) {
	c := &outlineImporter{module: m, outlines: outlines, checked: API{}}
	for path := range outlines {
		if _, err := c.Import(path); err != nil {
			return nil, err
		}
	}
	return c.checked, nil
}

// outlineImporter type-checks an outline when it is first imported.
type outlineImporter struct {
	module   *Module
	outlines Outlines
	checked  API // nil while a package is being checked
}

// Import implements types.Importer.
func (c *outlineImporter) Import(path string) (*types.Package, error) {
	if !c.module.owns(path) {
		return c.module.importer.Import(path)
	}
	if p, seen := c.checked[path]; p != nil {
		return p, nil
	} else if seen {
		return nil, fmt.Errorf("the outline of %s imports itself", path)
	}
	c.checked[path] = nil
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, string(c.outlines[path]), parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	config := types.Config{Importer: c, IgnoreFuncBodies: true}
	c.checked[path], err = config.Check(path, files, []*ast.File{file}, nil)
	return c.checked[path], err
}

// isHarness reports whether a package lies below test/. Nothing there is released.
func (m *Module) isHarness(path string) bool { return strings.HasPrefix(path, m.path+"/test/") }
