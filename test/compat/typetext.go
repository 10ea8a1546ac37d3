package compat

import (
	"go/types"
	"iter"
	"strconv"
	"strings"
)

// typ writes a type as Go source. Unlike types.TypeString, it names each of the module's
// types after its home, declares it there, and leaves out unexported fields.
func (f *outlineFile) typ(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		return f.named(t)
	case *types.Pointer:
		return "*" + f.typ(t.Elem())
	case *types.Slice:
		return "[]" + f.typ(t.Elem())
	case *types.Array:
		return "[" + strconv.FormatInt(t.Len(), 10) + "]" + f.typ(t.Elem())
	case *types.Map:
		return "map[" + f.typ(t.Key()) + "]" + f.typ(t.Elem())
	case *types.Chan:
		keyword := map[types.ChanDir]string{types.SendRecv: "chan", types.SendOnly: "chan<-", types.RecvOnly: "<-chan"}[t.Dir()]
		return keyword + " (" + f.typ(t.Elem()) + ")"
	case *types.Signature:
		return "func" + f.signature(t)
	case *types.Struct:
		return f.structure(t)
	case *types.Interface:
		if t.Empty() {
			return "any"
		}
		return "interface {\n" + join(t.EmbeddedTypes(), "", func(t types.Type) string { return f.typ(t) + "\n" }) +
			join(t.ExplicitMethods(), "\n", f.method) + "\n}"
	case *types.Union:
		return join(t.Terms(), " | ", func(term *types.Term) string {
			if term.Tilde() {
				return "~" + f.typ(term.Type())
			}
			return f.typ(term.Type())
		})
	default: // a basic type or a type parameter
		return types.TypeString(t, func(pkg *types.Package) string { return strings.TrimSuffix(f.qualified(pkg, ""), ".") })
	}
}

func (f *outlineFile) named(t *types.Named) string {
	pkg, name := t.Obj().Pkg(), t.Obj().Name()
	if f.ownsType(t) {
		h := f.homeOf(t)
		f.files[h.path].define(h.name, t.Origin())
		pkg, name = f.files[h.path].pkg, h.name
	}
	if t.TypeArgs().Len() > 0 {
		name += "[" + join(t.TypeArgs().Types(), ", ", f.typ) + "]"
	}
	return f.qualified(pkg, name)
}

// structure keeps exported fields, and embedded ones for what they promote. One blank
// field stands for all the others, and is comparable if they all are.
func (f *outlineFile) structure(t *types.Struct) string {
	var fields, blank string
	comparable := true
	for i := range t.NumFields() {
		switch field := t.Field(i); {
		case field.Embedded():
			fields += f.typ(field.Type()) + tag(t.Tag(i)) + "\n"
		case field.Exported():
			fields += field.Name() + " " + f.typ(field.Type()) + tag(t.Tag(i)) + "\n"
		default:
			blank, comparable = "_ struct{}\n", comparable && types.Comparable(field.Type())
		}
	}
	if !comparable {
		blank = "_ [0]func()\n"
	}
	if fields+blank == "" {
		return "struct{}"
	}
	return "struct {\n" + fields + blank + "}"
}

func tag(text string) string {
	switch {
	case text == "":
		return ""
	case strconv.CanBackquote(text):
		return " `" + text + "`"
	}
	return " " + strconv.Quote(text)
}

// method writes a method's name and signature. The signature of an unexported method is
// not API, so it is left empty.
func (f *outlineFile) method(m *types.Func) string {
	if !m.Exported() {
		return m.Name() + "()"
	}
	return m.Name() + f.signature(m.Signature())
}

// signature leaves out the names of parameters, which are not API.
func (f *outlineFile) signature(s *types.Signature) string {
	text := f.typeParams(s.TypeParams()) + "(" + join(s.Params().Variables(), ", ", func(v *types.Var) string {
		if s.Variadic() && v == s.Params().At(s.Params().Len()-1) {
			return "..." + f.typ(v.Type().(*types.Slice).Elem())
		}
		return f.typ(v.Type())
	}) + ")"
	if s.Results().Len() > 0 {
		text += " (" + join(s.Results().Variables(), ", ", func(v *types.Var) string { return f.typ(v.Type()) }) + ")"
	}
	return text
}

func (f *outlineFile) typeParams(params *types.TypeParamList) string {
	if params.Len() == 0 {
		return ""
	}
	return "[" + join(params.TypeParams(), ", ", func(p *types.TypeParam) string { return p.String() + " " + f.typ(p.Constraint()) }) + "]"
}

func join[T any](items iter.Seq[T], separator string, text func(T) string) string {
	var texts []string
	for item := range items {
		texts = append(texts, text(item))
	}
	return strings.Join(texts, separator)
}
