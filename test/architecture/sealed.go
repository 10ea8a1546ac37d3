package architecture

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
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// The state machine is sealed: the meaning of a log entry or a checkpoint depends on the code
// of this module and the standard library alone. Otherwise a dependency update would make two
// members, or one member before and after a restart, apply the same log differently.
//
// Sealed code may use a third-party module's types, their fields and their enumerations as
// plain data. It may build the API errors of a response, but not look into them.
const (
	// sealedPackage is sealed together with all packages below it, and with all packages of this
	// module that those import.
	sealedPackage = "node/machine"
	// requestPackage validates a request before it is proposed. It is not sealed, so sealed code
	// must not refer to it.
	requestPackage = "node/machine/internal/normalize"
	// requestChecks matches the files through which sealedPackage exports requestPackage. Their
	// declarations are sealed only if sealed code refers to them.
	requestChecks = "normalize*.go"
	// jsonPackage alone may use encoding/json, which calls the methods and reads the field tags
	// of whatever it is given. Its own test checks that it passes only its own types.
	jsonPackage = "node/machine/internal/schema"
)

// untypedPolicies are members of an enumeration that the NATS server declares without its type.
var untypedPolicies = []string{"DiscardOld", "DiscardNew"}

// sealedLoader type-checks the sealed packages against the compiled form of their imports.
type sealedLoader struct {
	module   string
	set      *token.FileSet
	imports  types.Importer
	packages []listedPackage // the sealed ones
}

// listedPackage is a part of the output of `go list`.
type listedPackage struct {
	ImportPath, Dir, Export string
	GoFiles                 []string
}

func newSealedLoader(module, root string) (*sealedLoader, error) {
	list := exec.Command("go", "list", "-export", "-deps", "-json=ImportPath,Dir,Export,GoFiles", "./"+sealedPackage+"/...")
	var complaint bytes.Buffer
	list.Dir, list.Stderr = root, &complaint
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w: %s", err, &complaint)
	}
	l := &sealedLoader{module: module, set: token.NewFileSet()}
	compiled := make(map[string]string)
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("read the output of go list: %w", err)
		}
		compiled[p.ImportPath] = p.Export
		if below(p.ImportPath, module) && p.ImportPath != module+"/"+requestPackage {
			l.packages = append(l.packages, p)
		}
	}
	l.imports = importer.ForCompiler(l.set, "gc", func(path string) (io.ReadCloser, error) { return os.Open(compiled[path]) })
	return l, nil
}

// parse reads the source files of a package.
func (l *sealedLoader) parse(p listedPackage) ([]*ast.File, error) {
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(l.set, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}

// check returns the places where the sealed code of a package depends on a third-party module.
func (l *sealedLoader) check(path string, files []*ast.File) ([]Violation, error) {
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}
	if _, err := (&types.Config{Importer: l.imports}).Check(path, l.set, files, info); err != nil {
		return nil, err
	}
	c := &sealChecker{checker: checker{set: l.set, module: l.module, folder: strings.TrimPrefix(path, l.module+"/")},
		info: info, unsealed: make(map[types.Object]ast.Node)}
	for _, file := range files {
		c.collect(file)
	}
	for len(c.queue) > 0 {
		next := c.queue[0]
		c.queue = c.queue[1:]
		ast.Inspect(next, c.visit)
	}
	return c.found, nil
}

// sealChecker walks the sealed declarations of one package.
type sealChecker struct {
	checker
	info     *types.Info
	queue    []ast.Node                // sealed declarations that are not checked yet
	unsealed map[types.Object]ast.Node // declarations that no sealed code has referred to so far
}

// collect sorts the declarations of a file. A method is always sealed, because a call through
// an interface does not name it.
func (c *sealChecker) collect(file *ast.File) {
	if exempt, _ := filepath.Match(requestChecks, filepath.Base(c.set.Position(file.Pos()).Filename)); !exempt || c.folder != sealedPackage {
		c.queue = append(c.queue, file)
		return
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			if node.Recv != nil || node.Name.Name == "init" {
				c.queue = append(c.queue, node)
			} else {
				c.unsealed[c.info.Defs[node.Name]] = node
			}
		case *ast.ValueSpec:
			for _, name := range node.Names {
				c.unsealed[c.info.Defs[name]] = node
			}
		case *ast.TypeSpec:
			c.unsealed[c.info.Defs[node.Name]] = node
		default:
			return true
		}
		return false
	})
}

func (c *sealChecker) visit(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.Ident:
		if used := c.info.Uses[node]; used != nil && used.Pkg() != nil {
			c.use(node, used)
		}
	case *ast.SelectorExpr:
		if t := c.info.TypeOf(node.X); t != nil && strings.TrimPrefix(t.String(), "*") == natsSchema+".ApiError" {
			c.report(node.Pos(), "the state machine reads %s of an API error, which a dependency update may change", node.Sel.Name)
			return false
		}
	case *ast.CallExpr:
		c.call(node)
	}
	return true
}

// use checks a reference to a named thing.
func (c *sealChecker) use(at *ast.Ident, used types.Object) {
	if declaration, found := c.unsealed[used]; found {
		delete(c.unsealed, used)
		c.queue = append(c.queue, declaration)
	}
	if used.Pkg().Path() == c.module+"/"+requestPackage {
		c.report(at.Pos(), "the state machine uses %s.%s, which may call the NATS server: move it to another package below %s/internal", used.Pkg().Name(), used.Name(), sealedPackage)
	}
	if used.Pkg().Path() == "encoding/json" && c.folder != jsonPackage {
		c.report(at.Pos(), "the state machine uses json.%s: use the formats of %s", used.Name(), jsonPackage)
	}
	if c.thirdParty(used.Pkg()) && !plainData(used) && !buildsAPIError(used) {
		c.report(at.Pos(), "the state machine uses %s.%s of a third-party module: write it in a package below %s/internal", used.Pkg().Name(), used.Name(), sealedPackage)
	}
}

// call checks that no value of a third-party type goes to the standard library as an
// interface: fmt and reflect would call its methods or depend on its layout.
func (c *sealChecker) call(call *ast.CallExpr) {
	selector, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return
	}
	callee, ok := c.info.Uses[selector.Sel].(*types.Func)
	if !ok || callee.Pkg() == nil || below(callee.Pkg().Path(), c.module) || c.thirdParty(callee.Pkg()) {
		return
	}
	signature := c.info.TypeOf(call.Fun).(*types.Signature) // with its type arguments
	for i, argument := range call.Args {
		last := signature.Params().Len() - 1
		parameter := signature.Params().At(min(i, last)).Type()
		if list, ok := parameter.(*types.Slice); ok && signature.Variadic() && i >= last {
			parameter = list.Elem()
		}
		if types.IsInterface(parameter) && c.holdsThirdParty(c.info.TypeOf(argument), nil) {
			c.report(argument.Pos(), "the state machine passes a third-party type to %s.%s, which may call its methods", callee.Pkg().Name(), callee.Name())
		}
	}
}

// holdsThirdParty reports whether a type is from a third-party module or is built from one.
func (c *sealChecker) holdsThirdParty(t types.Type, seen []types.Type) bool {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		return c.thirdParty(t.Obj().Pkg()) || !slices.Contains(seen, types.Type(t)) && c.holdsThirdParty(t.Underlying(), append(seen, t))
	case interface{ Elem() types.Type }: // pointer, slice, array, map
		return c.holdsThirdParty(t.Elem(), seen)
	case *types.Struct:
		return slices.ContainsFunc(slices.Collect(t.Fields()), func(f *types.Var) bool { return f.Exported() && c.holdsThirdParty(f.Type(), seen) })
	}
	return false
}

func (c *sealChecker) thirdParty(p *types.Package) bool {
	return p != nil && !below(p.Path(), c.module) && !isStandard(p.Path())
}

// plainData reports whether an object is a type, a field or a member of an enumeration.
func plainData(object types.Object) bool {
	switch object := object.(type) {
	case *types.TypeName:
		return true
	case *types.Var:
		return object.IsField()
	case *types.Const:
		named, ok := object.Type().(*types.Named)
		return ok && named.Obj().Pkg() == object.Pkg() || object.Pkg().Path() == natsSchema && slices.Contains(untypedPolicies, object.Name())
	}
	return false
}

// buildsAPIError reports whether an object only words the error of a response.
func buildsAPIError(object types.Object) bool {
	if object.Pkg().Path() != natsSchema {
		return false
	}
	if f, ok := object.(*types.Func); ok {
		return f.Name() == "Unless" || strings.HasPrefix(f.Name(), "NewJS") && f.Signature().Results().String() == "(*"+natsSchema+".ApiError)"
	}
	return strings.HasPrefix(object.Name(), "Err") && object.Type().String() == "error"
}
