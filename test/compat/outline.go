package compat

import (
	"fmt"
	"go/constant"
	"go/format"
	"go/types"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// home is the package and the name under which outlines declare a type.
type home struct{ path, name string }

// outliner writes the outlines of a module.
type outliner struct {
	module *Module
	files  map[string]*outlineFile  // by import path
	homes  map[*types.TypeName]home // of the types that the model names
}

// outlineFile is the outline of one package while it is written.
type outlineFile struct {
	*outliner
	pkg          *types.Package
	imports      map[string]string // import paths by local name
	declarations map[string]string // source by declared name
}

// outline writes today's declarations of the packages and exported names that model has,
// and of the types that they lead to.
func (m *Module) outline(model API) (Outlines, error) {
	o := &outliner{module: m, files: map[string]*outlineFile{}, homes: map[*types.TypeName]home{}}
	for path := range model {
		if pkg := m.public[path]; pkg != nil {
			o.files[path] = &outlineFile{outliner: o, pkg: pkg, imports: map[string]string{}, declarations: map[string]string{}}
		}
	}
	// each visits the exported objects of the model, with today's objects of the same name.
	each := func(visit func(f *outlineFile, modelled, today types.Object)) {
		for _, path := range slices.Sorted(maps.Keys(o.files)) {
			f, scope := o.files[path], model[path].Scope()
			for _, name := range scope.Names() {
				if today := f.pkg.Scope().Lookup(name); today != nil && today.Exported() {
					visit(f, scope.Lookup(name), today)
				}
			}
		}
	}
	// A type is at home where the model defines it, or else at the model's first alias of it.
	for _, alias := range []bool{false, true} {
		each(func(f *outlineFile, modelled, today types.Object) {
			if name, ok := modelled.(*types.TypeName); ok && name.IsAlias() == alias {
				f.adopt(today)
			}
		})
	}
	each(func(f *outlineFile, _, today types.Object) { f.declare(today) })

	outlines := Outlines{}
	for path, f := range o.files {
		source, err := format.Source(f.source())
		if err != nil {
			return nil, fmt.Errorf("outline %s: %w", path, err)
		}
		outlines[path] = source
	}
	return outlines, nil
}

// adopt makes an exported name the home of the module's type that it denotes, unless that
// type has a home.
func (f *outlineFile) adopt(object types.Object) {
	_, isType := object.(*types.TypeName)
	named, ok := types.Unalias(object.Type()).(*types.Named)
	if !isType || !ok || !f.ownsType(named) || !forwardsTypeParams(object.Type(), named) {
		return
	}
	if _, taken := f.homes[named.Obj()]; !taken {
		f.homes[named.Obj()] = home{f.pkg.Path(), object.Name()}
	}
}

// forwardsTypeParams reports whether t stands for all of target, as A[T] = B[T] does, and
// not for one instance, as A = B[int] does.
func forwardsTypeParams(t types.Type, target *types.Named) bool {
	var params []types.Type
	if alias, ok := t.(*types.Alias); ok {
		for param := range alias.TypeParams().TypeParams() {
			params = append(params, param)
		}
	}
	return slices.EqualFunc(params, slices.Collect(target.TypeArgs().Types()), types.Identical)
}

func (o *outliner) ownsType(t *types.Named) bool {
	return t.Obj().Pkg() != nil && o.module.owns(t.Obj().Pkg().Path())
}

// homeOf returns where one of the module's types is declared. A type that has no home and
// that this package cannot name is copied into it, under an unexported name. So is a type whose home
// imports this package, because the outlines would otherwise import each other.
func (f *outlineFile) homeOf(t *types.Named) home {
	object := t.Obj()
	h, hasHome := f.homes[object]
	if hasHome && !slices.Contains(f.module.deps[h.path], f.pkg.Path()) {
		return h
	}
	path := object.Pkg().Path()
	if object.Pkg() == f.pkg || object.Exported() && f.files[path] != nil {
		return home{path, object.Name()}
	}
	return home{f.pkg.Path(), strings.NewReplacer("/", "_", ".", "_", "-", "_").Replace("_" + path + "_" + object.Name())}
}

// declare adds the declaration of an exported object.
func (f *outlineFile) declare(object types.Object) {
	name := object.Name()
	switch object := object.(type) {
	case *types.Const:
		f.declarations[name] = "const " + name + " " + f.constant(object)
	case *types.Var:
		f.declarations[name] = "var " + name + " " + f.typ(object.Type())
	case *types.Func:
		f.declarations[name] = "func " + name + f.signature(object.Signature())
		if object.Signature().TypeParams().Len() > 0 {
			f.declarations[name] += " {}" // the type checker insists on a body
		}
	case *types.TypeName:
		if named, ok := types.Unalias(object.Type()).(*types.Named); ok && f.homes[named.Obj()] == (home{f.pkg.Path(), name}) {
			f.define(name, named.Origin())
		} else if alias, ok := object.Type().(*types.Alias); ok {
			f.declarations[name] = "type " + name + f.typeParams(alias.TypeParams()) + " = " + f.typ(alias)
		} else {
			f.declarations[name] = "type " + name + " = " + f.typ(object.Type())
		}
	}
}

// define adds a type and its methods, once.
func (f *outlineFile) define(name string, t *types.Named) {
	if _, done := f.declarations[name]; done {
		return
	}
	f.declarations[name] = "" // a type may refer to itself
	var methods []string
	for method := range t.Methods() {
		if !method.Exported() && !sealsAnInterface(method) {
			continue
		}
		signature, receiver := method.Signature(), name
		if _, pointer := types.Unalias(signature.Recv().Type()).(*types.Pointer); pointer {
			receiver = "*" + name
		}
		if params := signature.RecvTypeParams(); params.Len() > 0 {
			receiver += "[" + join(params.TypeParams(), ", ", (*types.TypeParam).String) + "]"
		}
		methods = append(methods, "\nfunc ("+receiver+") "+f.method(method))
	}
	slices.Sort(methods)
	f.declarations[name] = "type " + name + f.typeParams(t.TypeParams()) + " " + f.typ(t.Underlying()) + strings.Join(methods, "")
}

// sealsAnInterface reports whether an interface of an unexported method's package has a
// method of that name. The method then decides whether its type implements the interface.
func sealsAnInterface(method *types.Func) bool {
	scope := method.Pkg().Scope()
	return slices.ContainsFunc(scope.Names(), func(name string) bool {
		t := scope.Lookup(name).Type()
		return types.IsInterface(t) && types.NewMethodSet(t).Lookup(method.Pkg(), method.Name()) != nil
	})
}

// constant writes "TYPE = VALUE", or "= VALUE" with a literal of the right untyped kind.
func (f *outlineFile) constant(c *types.Const) string {
	value := c.Val().ExactString()
	basic := c.Type().Underlying().(*types.Basic)
	switch {
	case basic.Info()&types.IsFloat != 0:
		value = constant.Num(c.Val()).ExactString() + ".0 / " + constant.Denom(c.Val()).ExactString()
	case basic.Kind() == types.UntypedRune:
		code, _ := constant.Int64Val(c.Val())
		value = strconv.QuoteRune(rune(code))
	}
	if basic.Info()&types.IsUntyped != 0 {
		return "= " + value
	}
	return f.typ(c.Type()) + " = " + value
}

// qualified returns how this file refers to a name of a package, and imports the package.
func (f *outlineFile) qualified(pkg *types.Package, name string) string {
	if pkg == nil || pkg == f.pkg {
		return name
	}
	local := pkg.Name()
	for f.imports[local] != "" && f.imports[local] != pkg.Path() {
		local += "_"
	}
	f.imports[local] = pkg.Path()
	return local + "." + name
}

func (f *outlineFile) source() []byte {
	source := fmt.Appendf(nil, "package %s\n\n", f.pkg.Name())
	for _, local := range slices.Sorted(maps.Keys(f.imports)) {
		source = fmt.Appendf(source, "import %s %q\n", local, f.imports[local])
	}
	for _, name := range slices.Sorted(maps.Keys(f.declarations)) {
		source = fmt.Appendf(source, "\n%s\n", f.declarations[name])
	}
	return source
}
